"""What verbs do so that no data is lost unnoticed: the newest copy leads, keys are counted and saved."""
