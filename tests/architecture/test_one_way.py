"""One way to wait, work in parallel, report a phase, preview and refuse. Each exception is listed, or says why."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

from tests.architecture.sources import SOURCES, SRC, tree

PREVIEWS = {
    "app/run.py": "chooses the stages",
    "app/open_session.py": "neither locks nor records a preview",
    "app/executor.py": "shows a plan, or carries it out",
    "app/deploy/stages.py": "only names the promotions after lost hosts",
    "app/deploy/server_plan.py": "a run announces its own plan, a preview also the one for servers that don't run yet",
    "app/deploy/survival.py": "names a loss that the user has allowed, which in a run the proof does",
    "app/hosts/earlier_deploy.py": "counts on a disk that the user's own operations may still mount",
    "app/hosts/site.py": "counts on an engine that is not installed yet",
    "app/kubernetes/site.py": "makes up the addresses of Services that don't exist yet",
    "app/backup/chosen_set.py": "repeats the user's command in a hint",
    "app/imports/target.py": "lifts maxmemory-clients as long as it has the lock, which a preview does not take",
    "frontends/cli/requests.py": "shows no progress",
    "frontends/reviewed_run.py": "a real run needs a preview of its own for --diff",
    "frontends/pyinfra/call.py": "shows no difference again that its prompt has shown",
}
READERS_OF_MESSAGES = {
    "errors.py": "only to print equal messages once",
    "model/consent.py": "only to print equal messages once",
    "server/logins.py": "a server's reply",
    "app/adopt/details.py": "a server's reply",
    "modes/sentinel/parsing.py": "a server's reply",
    "members/replication/control/large_keys.py": "a server's reply",
    "members/replication/control/compare_keys.py": "a server's reply",
    "frontends/pyinfra/inventory.py": "the words of pyinfra's login",
    "report/terminal.py": "leaves out a subject that it would print twice",
    "report/text.py": "leaves out a warning that it would print twice",
}
POOLS = {
    "adapters/resp.py": "a new thread for each exchange would slow every slot move down",
    "imports/control/batches.py": "even after a signal, a source's transport must be free for the cleanup",
    "imports/control/source.py": "reads one batch ahead, while the caller works",
}
SEARCHES = {"partition", "rpartition", "removeprefix", "removesuffix", "startswith", "endswith", "split", "replace"}
PATTERNS = {"search", "match", "fullmatch", "sub", "findall"}


def nodes() -> Iterator[tuple[str, ast.AST]]:
    return ((source.removeprefix("shardwright/"), node) for source in SOURCES for node in ast.walk(tree(source)))


def is_message(node: ast.AST) -> bool:
    return isinstance(node, ast.Attribute) and node.attr in ("message", "hint")


def reads_a_message(node: ast.AST) -> bool:
    if isinstance(node, ast.Compare) and isinstance(node.ops[0], ast.In | ast.NotIn):
        return is_message(node.comparators[0])
    if not isinstance(node, ast.Call) or not isinstance(node.func, ast.Attribute):
        return False
    if node.func.attr in PATTERNS:
        return any(map(is_message, node.args))
    return node.func.attr in SEARCHES and is_message(node.func.value)


def test_a_sleep_outside_of_a_wait_says_why():
    sleeps = [
        (source, node.lineno)
        for source, node in nodes()
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith(".sleep")
        if source not in ("waiting.py", "adapters/clock.py")
    ]
    assert sleeps
    for source, number in sleeps:
        before, line = (SRC / "shardwright" / source).read_text(encoding="utf-8").splitlines()[number - 2 : number]
        assert "  # " in line or re.match(r" *# ", before), f"{source}:{number}: use Wait, or give the reason"


def test_parallel_work_uses_run_parallel():
    names = ((source, node) for source, node in nodes() if isinstance(node, ast.alias))
    assert {source for source, node in names if node.name.endswith("PoolExecutor")} == POOLS.keys()


def test_replies_to_info_are_parsed_in_one_place():
    calls = ((source, node) for source, node in nodes() if isinstance(node, ast.Call))
    parsing = ((source, node) for source, node in calls if getattr(node.func, "id", "") == "parse_fields")
    assert {source for source, node in parsing if ast.unparse(node.args[0]).startswith("text_of(")} == {
        "server/replies.py"
    }


def test_only_reporting_starts_a_phase():
    events = ((source, node) for source, node in nodes() if isinstance(node, ast.Call))
    starts = {source for source, node in events if "Moment.STARTED" in map(ast.unparse, node.args)}
    assert starts == {"model/progress.py"}


def test_no_job_asks_whether_it_is_a_preview():
    attributes = ((source, node) for source, node in nodes() if isinstance(node, ast.Attribute))
    assert {source for source, node in attributes if ast.unparse(node).endswith("request.dry")} == PREVIEWS.keys()


def test_no_code_decides_by_our_own_messages():
    assert {source for source, node in nodes() if reads_a_message(node)} <= READERS_OF_MESSAGES.keys()
    assert reads_a_message(ast.parse("'loses-shard' in error.hint", mode="eval").body)
