"""The rules between the fields of each section, and its conversion from `schema` to `model`."""
