"""The verbs `status`, `verify` and `drift`, and the proof that ends other verbs."""
