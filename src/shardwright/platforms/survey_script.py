"""The command with which both platforms look into the data directory of a server, or move its files aside. Pure."""

from __future__ import annotations

from enum import StrEnum

from shardwright.rendering import render

CHECK_SECONDS = 300.0
"""The time after which the script gives up reading the files of one server. They then count as whole."""


class DiskVerb(StrEnum):
    """What the script does: see `templates/sh/survey.sh.j2`. `server.disk_facts` reads what the first two print."""

    LOOK = "look"
    CHECK = "check"
    ASIDE = "aside"
    FORSAKE = "forsake"
    RETIRE = "retire"
    LEAD = "lead"
    REPORTED = "reported"


def disk_command(
    verb: DiskVerb, data: str, server: str, config: str = "", settings: str = "appendonly yes"
) -> tuple[str, ...]:
    """The words of the command for one data directory. It must run as the user of the program `server`.

    The file `config` decides which files the server would load. If it can't be read, the lines in `settings` do.
    """
    return "sh", "-c", render("sh/survey.sh.j2", {}), "sh", verb.value, data, server, config, settings
