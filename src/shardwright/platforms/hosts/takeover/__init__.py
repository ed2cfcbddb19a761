"""Takes over servers that something else has started on our hosts and ports.

`old_servers` finds them, `refusals` judges them, and `script` writes the shell that replaces one. The plan of the mode
decides when: a takeover is a step of its rolling restart.
"""
