"""The engine from a repository of its own: `engine.repository`.

The repository is not among the host's sources, and its key is not in the host's keyring. A deploy downloads the
engine's packages with a private apt or dnf, and installs these files. So nothing else can come from there. A pin by
origin could not promise that: apt tells origins apart by host name, and a mirror often serves the distribution, too.
"""
