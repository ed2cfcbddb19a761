"""`RuleNeed`: what a server must have to accept one ACL rule. It does not start with a rule for a command that it lacks."""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.model.server_modules import Module

Series = tuple[int, int]


@dataclass(frozen=True, slots=True)
class RuleNeed:
    """A rule that only some servers accept. The others lack its command, so they behave the same without the rule.

    Attributes:
        rule: one word, such as ``+vsim`` or ``-@json``, as it stands in the rules of a user.
        since: the first series of each product that accepts it. A product that is not listed never does.
        modules: the server must have loaded all of these.
        of_role: whether only a role brings it, and `cluster.yml` does not name it.
        sign: a command, in upper case, that comes with the rule's. It tells builds and versions of modules apart.
    """

    rule: str
    since: tuple[tuple[str, Series], ...]
    modules: tuple[Module, ...] = ()
    of_role: bool = False
    sign: str = ""

    @property
    def sign_in_file(self) -> str:
        """``SIGN:PATH``, for the scripts that search a file for the sign. Without a path, it is the server's program."""
        if not self.sign:
            return ""
        return f"{self.sign}:{self.modules[0].path if self.modules else ''}"

    def is_met_by(self, product: str, series: Series) -> bool:
        """Whether this engine accepts the rule, once it has the `modules`."""
        first = dict(self.since).get(product)
        return first is not None and series >= first
