"""The verbs `deploy`, `apply` and `plan`."""
