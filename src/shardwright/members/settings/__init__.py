"""The settings of servers, in both modes: their files, their drift, their hazards, and which need a restart."""
