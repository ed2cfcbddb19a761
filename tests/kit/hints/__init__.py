"""Follow hints and the manual as a user does."""
