"""The search for losses and outages after power cuts. See README.md in the directory above."""
