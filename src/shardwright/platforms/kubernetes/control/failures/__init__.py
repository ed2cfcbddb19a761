"""Lost nodes and failing pods, and the members that they affect."""
