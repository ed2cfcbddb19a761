"""The use case `adopt`: writes an environment that matches servers which somebody else has set up."""
