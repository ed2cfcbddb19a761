"""The command line for systemd units, which know the path of the interpreter, but not of its scripts."""

from shardwright.frontends.cli import main

if __name__ == "__main__":
    main(prog_name="shardwright")
