"""All errors that shardwright raises on purpose. Imports nothing else of shardwright.

The classes differ in what the caller can do: fix the file, look again, decide, or investigate. An unhealthy deployment
is not an error: `verify` returns a `Report`. Every error has a stable kebab-case code, so that tests and scripts never
match its text.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Self

NAMED_CHANGES = 3
"""How many of the changes made before an error its text lists."""
ALIKE = 10
"""More mistakes of one kind in one field of a list are said once."""
MESSAGES = 20
"""How many messages about a spec are printed."""


class Choices(str):
    """A hint with one choice on each line. It keeps them, so that `choices` can add more."""

    __slots__ = ("last_resorts", "ways")
    ways: tuple[str, ...]
    last_resorts: tuple[str, ...]


def choices(*ways: str, destroys: str = "") -> str:
    """A hint with one choice on each line. The one that `destroys` data comes last.

    Empty ways are left out, and a single way is a plain hint. A way may itself be a result of this function: its choices
    join the others, and what destroys stays last.
    """
    harmless: list[str] = []
    last_resorts: list[str] = []
    for way in filter(None, ways):
        if isinstance(way, Choices):
            harmless += way.ways
            last_resorts += way.last_resorts
        else:
            harmless.append(way)
    if destroys:
        last_resorts.append(destroys)
    harmless, last_resorts = [*dict.fromkeys(harmless)], [*dict.fromkeys(last_resorts)]
    if len(harmless) + len(last_resorts) < 2:
        return "".join((*harmless, *last_resorts))

    lines = [*harmless[:1], *(f"or {way}" for way in harmless[1:])]
    for way in last_resorts:
        lines.append(f"{'or, ' if lines else ''}as a last resort, {way}")
    hint = Choices("\n- ".join(("either:", *lines)))
    hint.ways, hint.last_resorts = tuple(harmless), tuple(last_resorts)
    return hint


class About(str):
    """A message that begins with what it is about. It keeps both parts, so that equal reasons can be said once."""

    __slots__ = ("reason", "subject")
    subject: str
    reason: str

    def __add__(self, more: str) -> About:
        """The message with a longer reason."""
        return about(self.subject, self.reason + more)


def about(subject: object, reason: str) -> About:
    """``SUBJECT: REASON``, as the message of an error or a finding."""
    message = About(f"{subject}: {reason}")
    message.subject, message.reason = str(subject), reason
    return message


def reworded(message: str, wording: Callable[[str], str]) -> str:
    """The message in other words. If it is `About` a subject, it stays so."""
    if isinstance(message, About):
        return about(wording(message.subject), wording(message.reason))
    return wording(message)


def indented(hint: str, column: int) -> str:
    """The hint for a line whose label begins at `column`. Its choices stand below that label."""
    return hint.replace("\n- ", f"\n{' ' * column}  - ")


class ShardwrightError(Exception):
    """Base of all errors that shardwright raises on purpose.

    Args:
        code: stable kebab-case code, such as ``bus-port-closed``.
        message: what was found and what was wanted, with numbers; may have several lines.
        hint: what to type or change next; empty only if nothing can be done.
        context: further facts as ``name: value``, printed one per line.
        reason: the message without the name of the host or object that it is about; by default, all of it.
    """

    exit_code = 5
    offers_consent = False
    """Whether the hint names a consent with which the run would go on."""
    may_pass = False
    """Whether the servers are about to end its cause by themselves."""
    merged_from: tuple[ShardwrightError, ...] = ()
    host = ""
    """The name of the one host that it is about; empty if there is none. Each of `parts` has its own."""
    changed_hosts: frozenset[str] = frozenset()
    """The hosts that the run has changed before the error, or whose servers it has changed."""

    def __init__(
        self, code: str, message: str, *, hint: str = "", context: Mapping[str, str] | None = None, reason: str = ""
    ) -> None:
        super().__init__(message)
        self.code = str(code)  # Ansible's results take no enum
        self.message = message
        self.hint = hint
        self.reason = reason or message
        self.context: dict[str, str] = dict(context or {})
        self.done: tuple[str, ...] = ()
        """Steps on the cluster that the run completed before the error, in order and as text."""
        self.changes: tuple[str, ...] | None = None
        """Everything that the run changed before the error, including hosts, as text; None if that is not known."""

    def __str__(self) -> str:
        lines = [f"[{self.code}] {self.message}"]
        lines += [f"  {name}: {value}" for name, value in self.context.items()]
        lines += [f"  {line}" for line in self.changes_lines]
        if self.hint:
            lines.append(f"  hint: {indented(self.hint, 2)}")
        return "\n".join(lines)

    def amended(
        self,
        *,
        message: str = "",
        hint: str = "",
        context: Mapping[str, str] | None = None,
        offers_consent: bool = False,
    ) -> Self:
        """A copy of the same class, with another message or hint, or more context. What is not given stays."""
        copy = type(self).__new__(type(self), *self.args)  # subclasses have other arguments
        vars(copy).update(vars(self))
        copy.message = message or self.message
        copy.hint = hint or self.hint
        copy.context = {**self.context, **(context or {})}
        copy.offers_consent = offers_consent or self.offers_consent
        return copy

    def about(self, host: str) -> Self:
        """Note the host in each part that has none yet, and return this error."""
        for part in self.parts:
            part.host = part.host or host
        return self

    def reword(self, wording: Callable[[str], str]) -> None:
        """Apply `wording` to message and hint, so that they name what the user can type."""
        self.message, self.hint = reworded(self.message, wording), wording(self.hint)

    @property
    def parts(self) -> tuple[ShardwrightError, ...]:
        """The errors that `merged` has combined into this one; or only itself."""
        return self.merged_from or (self,)

    @property
    def hosts(self) -> frozenset[str]:
        """The names of the hosts that have failed; empty if any of its `parts` is not about one host."""
        names = frozenset(part.host for part in self.parts)
        return frozenset() if "" in names else names

    @property
    def changes_lines(self) -> list[str]:
        """One line about what the run changed before the error; none if that is not known."""
        if self.changes is None:
            return []
        if not self.changes:
            return ["nothing was changed"]
        number = len(self.changes)
        named = "; ".join(self.changes[:NAMED_CHANGES])
        more = f"; and {number - NAMED_CHANGES:,} more" if number > NAMED_CHANGES else ""
        counted = f"{number:,} changes were" if number > 1 else "1 change was"
        return [f"{counted} made before this: {named}{more}"]


@contextmanager
def unchanged() -> Iterator[None]:
    """Wrap checks that run before anything is changed: errors raised in them say that nothing was changed."""
    try:
        yield
    except ShardwrightError as error:
        error.changes = ()
        raise


@dataclass(frozen=True, slots=True)
class Problem:
    """One mistake in a spec.

    Attributes:
        code: stable kebab-case code, such as ``port-out-of-range``.
        path: place in the document, such as ``hosts[2].ports[0]``; empty for the whole file.
        found: the value in the file; for a secret, only its length.
        wanted: what is allowed.
        hint: the nearest valid value; may be empty.
        line: 1-based line in the file; 0 if there is none.
    """

    code: str
    path: str
    found: str
    wanted: str
    hint: str = ""
    line: int = 0


def _folded(problems: Sequence[Problem]) -> list[tuple[Problem, str]]:
    """The problems to print, each with a text about the others that it stands for; empty if there are none.

    A typo in a template is in each of 200 hosts. Its first message says all that there is to say.
    """
    kinds = [(problem.code, re.sub(r"\[[^]]*\]", "[]", problem.path)) for problem in problems]
    groups: dict[tuple[str, str], list[Problem]] = {}
    for kind, problem in zip(kinds, problems, strict=True):
        groups.setdefault(kind, []).append(problem)
    messages = []
    for kind, problem in zip(kinds, problems, strict=True):
        group = groups[kind]
        if len(group) <= ALIKE or "[]" not in kind[1]:
            messages.append((problem, ""))
        elif problem is group[0]:
            named = [f"{one.path} (line {one.line})" if one.line else one.path for one in group[1:4]]
            messages.append((problem, f"{', '.join(named)} and {len(group) - 4:,} more"))
    return messages


class SpecError(ShardwrightError):
    """The file must be changed. Contains every problem that was found, not only the first."""

    exit_code = 2

    def __init__(self, problems: Iterable[Problem], *, file: str = "cluster.yml") -> None:
        self.problems: tuple[Problem, ...] = tuple(sorted(problems, key=lambda p: (p.line, p.path, p.code)))
        self.file = file
        count = len(self.problems)
        code = self.problems[0].code if count == 1 else "spec-invalid"
        noun = "mistake" if count == 1 else "mistakes"
        super().__init__(code, f"{file}: {count} {noun}")

    def reword(self, wording: Callable[[str], str]) -> None:
        """Apply `wording` to the hint of each problem, too."""
        super().reword(wording)
        self.problems = tuple(replace(problem, hint=wording(problem.hint)) for problem in self.problems)

    def __str__(self) -> str:
        lines = ["; ".join([self.message, *self.changes_lines])]
        messages = _folded(self.problems)
        for problem, others in messages[:MESSAGES]:
            where = f"{self.file}:{problem.line}" if problem.line else self.file
            path = f" {problem.path}" if problem.path else ""
            lines.append(f"{where}:{path} [{problem.code}]")
            lines.append(f"  found:  {problem.found}")
            lines.append(f"  wanted: {problem.wanted}")
            if problem.hint:
                lines.append(f"  hint:   {indented(problem.hint, 8)}")
            if others:
                lines.append(f"  also:   {others}")
        if len(messages) > MESSAGES:
            lines.append(f"These are the first {MESSAGES} of {len(messages):,} messages. Correct them, and run again.")
        return "\n".join(lines)


class ObservationError(ShardwrightError):
    """Look again: a host or server was unreachable, refused the request, or sent an unreadable answer."""

    exit_code = 3


class ServersSilent(ObservationError):
    """Some servers, or all, gave no view: `silent` of `asked`. `unreached` names those that sent nothing at all."""

    def __init__(self, message: str, silent: int, asked: int, *, hint: str, unreached: Iterable[str] = ()) -> None:
        super().__init__("nodes-silent", message, hint=hint)
        self.silent, self.asked, self.unreached = silent, asked, frozenset(unreached)


class LoginRefused(ObservationError):
    """Running servers accept no password of `cluster.yml`. Their hosts may be in order."""


class PlanError(ShardwrightError):
    """Decide: a hazard is not allowed, no safe plan exists, or the plan is stale."""

    exit_code = 4


class EditError(PlanError):
    """Take an edit back: what is deployed can't follow it. Nothing is wrong with the hosts or pods themselves."""


class LeaseHeld(PlanError):
    """Wait: another run holds the lock of a cluster on Kubernetes. Nothing was changed."""


class OptionError(PlanError):
    """Fix the command: an option or argument is wrong or missing, whatever the servers' state. Nothing was changed."""

    exit_code = 2


class ApplyError(ShardwrightError):
    """Investigate: a step failed, or a wait timed out."""

    exit_code = 5


def merged(errors: Iterable[ShardwrightError], *, subject: str = "hosts") -> ShardwrightError:
    """Combine the errors of several hosts into one. Its class is that of the error with the highest exit code.

    What several hosts report in the same words is said once, after their names.

    Args:
        errors: at least one error.
        subject: what failed, in the plural, for the first line.

    Raises:
        ValueError: `errors` is empty.
    """
    found = list(errors)
    if not found:
        raise ValueError("no errors to merge")
    if len(found) == 1:
        return found[0]
    gravest = max(found, key=lambda e: e.exit_code)
    codes = {e.code for e in found}
    shared = found[0].hint if len({e.hint for e in found}) == 1 else ""
    messages = _said_once(found)
    lines = []
    for error, text in messages:
        tag = f"[{error.code}] " if len(codes) > 1 else ""
        hint = f"\n    hint: {indented(error.hint, 4)}" if error.hint and not shared else ""
        lines.append(f"- {tag}{text}{hint}")
    message = "\n".join((f"{len(found)} {subject} failed:", *lines)) if len(messages) > 1 else messages[0][1]
    one: ShardwrightError
    if isinstance(gravest, SpecError):
        one = SpecError([p for e in found if isinstance(e, SpecError) for p in e.problems], file=gravest.file)
    else:
        one = type(gravest)(gravest.code if len(codes) == 1 else "several-failures", message, hint=shared)
        one.offers_consent = bool(shared) and found[0].offers_consent
    one.merged_from = tuple(part for error in found for part in error.parts)
    one.done = tuple(step for error in found for step in error.done)
    return one


def _said_once(errors: Iterable[ShardwrightError]) -> list[tuple[ShardwrightError, str]]:
    """The first error with each message, and that message. Those that are `about` several subjects name them all."""
    groups: dict[tuple[str, str, str], tuple[ShardwrightError, dict[str, None]]] = {}
    for error in errors:
        message = error.message
        subject, reason = (message.subject, message.reason) if isinstance(message, About) else ("", message)
        groups.setdefault((error.code, error.hint, reason), (error, {}))[1][subject] = None
    messages = []
    for (_, _, reason), (error, subjects) in groups.items():
        names = ", ".join(filter(None, subjects))
        messages.append((error, about(names, reason) if names else reason))
    return messages
