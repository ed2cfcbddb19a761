"""The files and programs of this machine that a spec names."""
