"""Real servers on this machine, started without a deploy."""
