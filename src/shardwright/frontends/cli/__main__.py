"""The command line for systemd units, which know the Python of an installation, but not where its scripts are."""

from shardwright.frontends.cli import main

if __name__ == "__main__":
    main(prog_name="shardwright")
