"""Fits the rules of users to one server: see `RuleNeed`. Pure.

During an upgrade or a rollback, and while a module is added, servers know different commands. Each gets the rules that
it knows, and is compared with those. Pods share one file, so each of them fits it at its start: see `need_lines`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from shardwright.engines import Version, quote
from shardwright.engines.acl_roles import command_of, is_selector, split_rules
from shardwright.engines.module_rules import OLDEST, PRODUCTS
from shardwright.errors import PlanError, SpecError
from shardwright.model.rule_need import RuleNeed
from shardwright.model.wire import Command, Reply
from shardwright.server.modules import LIST_MODULES, missing_modules, read_modules
from shardwright.server.replies import info_of, product_of
from shardwright.spec.model import Security

NEED = "# only-"
"""The start of each of the `need_lines`."""
_VERSION: Command = ("INFO", "server")
_CATEGORIES: Command = ("ACL", "CAT")


@dataclass(frozen=True, slots=True)
class KnownRules:
    """How one server treats the rules that not all servers know. The sets have words in lower case.

    Attributes:
        lacked: it rejects these.
        reworded: it lists these only if they have an effect. Redis 7.0 does that with the commands of modules.
        mistaken: those of `lacked` that its version and modules were expected to have.
    """

    lacked: frozenset[str] = frozenset()
    reworded: frozenset[str] = frozenset()
    mistaken: frozenset[str] = frozenset()

    def __or__(self, other: KnownRules) -> KnownRules:
        """What two servers have in common."""
        return KnownRules(self.lacked | other.lacked, self.reworded | other.reworded)

    def fit(self, rules: Iterable[str]) -> tuple[str, ...]:
        """The rules as this server takes and lists them."""
        kept: list[str] = []
        allows_all = False
        for rule in rules:
            word = rule.lower()
            if is_selector(rule):
                kept.append(f"({' '.join(self.fit(rule[1:-1].split()))})")
                continue
            if word in ("+@all", "-@all"):
                allows_all = word == "+@all"
            if word in self.reworded:
                # There, these commands are in no category. So only the last rule for each, and `@all`, have an effect.
                kept = [one for one in kept if one.lower() not in (f"+{word[1:]}", f"-{word[1:]}")]
                if word.startswith("+") == allows_all:
                    continue
            if word not in self.lacked:
                kept.append(rule)
        return tuple(kept)

    def fit_text(self, rules: str) -> str:
        """Like `fit`, for rules in one text."""
        return " ".join(self.fit(split_rules(rules)))

    def fit_users(self, security: Security) -> Security:
        """The users of `cluster.yml`, as this server should have them."""
        if not self.lacked and not self.reworded:
            return security
        users = tuple(replace(user, rules=self.fit(user.rules)) for user in security.users)
        return replace(security, users=users, denials=self.fit(security.denials))


def role_grants(security: Security) -> KnownRules:
    """Leaves out the commands that roles allow only on some servers. A user gets these by a deploy, not by a restart."""
    return KnownRules(frozenset(need.rule for need in security.needs if need.of_role and need.rule.startswith("+")))


def rule_questions(security: Security) -> tuple[Command, ...]:
    """What to ask a server for `read_known_rules`. Usually nothing."""
    if not security.needs:
        return ()
    questions = [_VERSION]
    if any(need.modules for need in security.needs):
        questions += [LIST_MODULES, _CATEGORIES]
    if commands := _doubted_commands(security):
        questions.append(("COMMAND", "INFO", *commands))
    return tuple(questions)


def _doubted_commands(security: Security) -> list[str]:
    """The commands of modules, and the signs. Servers hide the commands with a leading _."""
    names = {_name(need) for need in security.needs if need.modules}
    names |= {need.sign.lower() for need in security.needs if need.sign}
    return sorted(name for name in names if not name.startswith(("@", "_")))


def _name(need: RuleNeed) -> str:
    return command_of(need.rule)[1:].lower()


def read_known_rules(replies: Sequence[Reply], security: Security) -> KnownRules:
    """Parse the replies to `rule_questions`. If a server does not tell, it gets each rule, and judges that itself."""
    answers = dict(zip(rule_questions(security), replies, strict=False))
    product, version = product_of(info_of(answers.get(_VERSION)))
    try:
        series = Version.parse(version).series
    except SpecError:
        return KnownRules()
    loaded = read_modules(answers.get(LIST_MODULES))
    paths = {module.path for module in loaded or ()}
    absent = _absent_names(answers, security)
    lacked: set[str] = set()
    reworded: set[str] = set()
    mistaken: set[str] = set()
    for need in security.needs:
        rule = need.rule.lower()
        lacks_module = loaded is not None and bool(missing_modules(need.modules, loaded))
        if lacks_module or not need.is_met_by(product, series) or need.sign.lower() in absent:
            lacked.add(rule)
        elif _name(need) in absent:
            lacked.add(rule)
            # With another path, the server is about to get another version of the module, which may have the name.
            if all(module.path in paths for module in need.modules):
                mistaken.add(rule)
        elif need.modules and series == OLDEST:
            reworded.add(rule)
    return KnownRules(frozenset(lacked), frozenset(reworded), frozenset(mistaken))


def _absent_names(answers: Mapping[Command, Reply], security: Security) -> set[str]:
    """The commands and categories of which a server says that it lacks them."""
    absent: set[str] = set()
    commands = _doubted_commands(security)
    entries = answers.get(("COMMAND", "INFO", *commands))
    if isinstance(entries, list):
        absent |= {name for name, entry in zip(commands, entries, strict=False) if entry is None}
    categories = answers.get(_CATEGORIES)
    if isinstance(categories, list):
        named = {_name(need) for need in security.needs if need.rule[1] == "@"}
        absent |= named - {f"@{one.decode('utf-8', 'replace').lower()}" for one in categories if isinstance(one, bytes)}
    return absent


def mistaken_rules(who: str, known: KnownRules, security: Security) -> PlanError | None:
    """The refusal of the rules that this server should know, and does not. It would not start with its new file."""
    needs = [need for need in security.needs if need.rule.lower() in known.mistaken]
    if not needs:
        return None
    text = f"{who} does not know the rules {' '.join(need.rule for need in needs)}, and would not start with them"
    hint = "correct them under users. If only a newer version of the module has them, deploy that version first"
    if all(need.of_role for need in needs):
        hint = "a role adds them, and this build of the module lacks them. Give that user its rights as acl"
    return PlanError("engine-lacks-command", text, hint=hint)


def for_file(security: Security, product: str, version: Version, lacked: frozenset[str] = frozenset()) -> Security:
    """The users for the file of a server with this version, without the `lacked` rules. That file loads the modules.

    Of the rules that are too new, only those of roles are left out. The others are refused: see `rejected_lines`.
    """
    too_new = {need.rule for need in security.needs if need.of_role and not need.is_met_by(product, version.series)}
    return KnownRules(lacked | too_new).fit_users(security)


def need_lines(needs: Iterable[RuleNeed]) -> Iterator[str]:
    """Comments for a file with `user` lines, from which `sh/fit_rules.sh` learns which rules its server lacks."""
    rules: dict[str, list[str]] = {}
    for need in needs:
        for product in PRODUCTS:
            first = dict(need.since).get(product)
            if first is None:
                rules.setdefault(f"without {product}", []).append(need.rule)
            elif first > OLDEST:
                rules.setdefault(f"since {product}-{first[0] * 100 + first[1]}", []).append(need.rule)
        for module in need.modules:
            rules.setdefault(f"with {quote(module.path)}", []).append(need.rule)
        if need.sign:
            rules.setdefault(f"naming {need.sign_in_file}", []).append(need.rule)
    for condition, words in rules.items():
        yield f"{NEED}{condition} {' '.join(words)}"
