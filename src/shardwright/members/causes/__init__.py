"""Why servers are slow or full, in any mode. `rules` is the table."""
