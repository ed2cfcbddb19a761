"""The fields of each section: types, defaults and allowed values. Rules between fields are in `checks`."""
