"""The fact `Cluster`, for other deploys. `app.health.members` has its script and reads the output."""

from __future__ import annotations

from pyinfra.api import FactBase

from shardwright.app.health.members import Members, members_script, no_members, parse_members


class Cluster(FactBase[Members]):
    """Members, roles and health of a cluster, asked on one of its hosts. See docs/hosts/pyinfra.md.

    A cluster that is absent or down is a value, and does not fail the host.
    """

    def command(self, cluster: str = "", prefix: str = "", timeout: int = 10) -> str:
        """The script for the host.

        Args:
            cluster: the `name` in `cluster.yml`. pyinfra keeps the argument `name` for itself.
            prefix: `paths.prefix`, if it is not the default and the host has neither systemd nor OpenRC.
            timeout: seconds after which no further server is asked.

        Raises:
            ValueError: an argument is missing or invalid.
        """
        if cluster == "":
            raise ValueError("the fact Cluster needs cluster=NAME; pyinfra does not pass name= on to a fact")
        return members_script(str(cluster), str(prefix), timeout)  # pyinfra's command line makes 2026 a number

    @staticmethod
    def default() -> Members:
        """The value if the script could not run."""
        return no_members("unknown", "the host ran no command")

    def process(self, output: list[str]) -> Members:
        """The value for the script's output."""
        return parse_members(output)


Cluster.name = "shardwright.facts.Cluster"  # what pyinfra prints
