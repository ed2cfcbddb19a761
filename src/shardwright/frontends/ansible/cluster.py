"""`form`, `verify` and `admit`: run once in each play, on the control machine, for the whole cluster.

They receive the results of the tasks on hosts (`look` and `bring`), so that report and record are as complete as with
pyinfra. The record is written before anything is shown. On Kubernetes, `form` does everything, including the pods.
"""

from __future__ import annotations

import io
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from shardwright.app import deploy as deploying
from shardwright.app import environment
from shardwright.app.environment import Environment
from shardwright.app.hosts.hosts_over_ssh import SeenHosts, hosts_platform
from shardwright.app.plan import plan
from shardwright.app.request import Request
from shardwright.app.run import FrontEnd, Outcome, run, run_stages
from shardwright.app.run_options import read_consents
from shardwright.app.session import Session
from shardwright.app.verify import verify as verifying
from shardwright.frontends.ansible import host_results, play_lock
from shardwright.frontends.ansible.host_results import HostResults
from shardwright.frontends.ansible.results import Result
from shardwright.model.option_words import for_ansible
from shardwright.model.plan import worded
from shardwright.model.run import Command
from shardwright.platforms.hosts.state.host_findings import LeftOut
from shardwright.report import terminal
from shardwright.report.plan_text import plan_text

Say = Callable[[str], object]
LEFT_OUT = LeftOut("this play", "run the whole site playbook, without --limit and --tags")


def form(
    spec: str,
    *,
    hosts: HostResults,
    allow: Sequence[str] = (),
    reports: str = "reports",
    restart: bool = True,
    admitted: Sequence[str] = (),
    check: bool = False,
    play: int = 0,
    say: Say = str,
) -> Result:
    """Forms the cluster of the spec and verifies it.

    Args:
        spec: path of cluster.yml.
        hosts: results of the tasks on hosts.
        allow: names of allowed hazards.
        reports: directory of the reports.
        restart: whether to restart servers that need it, one after the other, if that is safe.
        admitted: steps about passwords that `admit` took before files were written.
        check: whether to only show the plan.
        play: process ID of the play, which may hold the cluster's lock.
        say: prints a line during the work.

    Raises:
        ShardwrightError: the cluster could not be formed. An unhealthy cluster is no error, but a result with `failed`.
    """
    given, loaded = read_consents(allow), environment.load(Path(spec).resolve())
    request = Request(Command.DEPLOY, check, allow=given, restart=restart, reports=Path(reports))
    if loaded.spec.kubernetes is not None:
        return _on_pods(loaded, request, say)
    if check:
        return _planned(loaded, hosts, request, say)
    play_lock.forget_loss(loaded.path, play)
    with _session(loaded, hosts, request, say, lock=not play_lock.is_held(loaded.path, play)) as session:
        session.admitted = tuple(admitted)
        session.require_lock = partial(play_lock.require, loaded.path, play)  # unless the task takes the lock itself
        return _shown(run_stages(session, deploying.APPLY), request.reports, say)


def verify(spec: str, *, hosts: HostResults, reports: str = "reports", say: Say = str) -> Result:
    """Verifies the cluster. Writes and deletes only canary keys. The arguments are those of `form`."""
    loaded, request = environment.load(Path(spec).resolve()), Request(Command.VERIFY, reports=Path(reports))
    if loaded.spec.kubernetes is not None:
        return _on_pods(loaded, request, say)
    with _session(loaded, hosts, request, say) as session:
        return _shown(run_stages(session, (verifying,)), request.reports, say)


def admit(
    spec: str, *, hosts: HostResults, allow: Sequence[str] = (), check: bool = False, play: int = 0, say: Say = str
) -> Result:
    """Checks changed settings and makes running servers accept the new password, before files are written.

    The arguments are those of `form`.
    """
    given, loaded = read_consents(allow), environment.load(Path(spec).resolve())
    if check or not host_results.configs_change(hosts):
        return {"changed": False, "steps": []}
    with _session(loaded, hosts, Request(Command.DEPLOY, allow=given), say) as session:
        session.require_lock, session.records = partial(play_lock.require, loaded.path, play), False
        running = tuple(host_results.running_seats(loaded.servers, hosts))
        run_stages(session, (partial(deploying.admit, running=running),))
    steps = worded(session.admitting)
    return {"changed": bool(steps), "steps": list(steps)}


@contextmanager
def _session(
    loaded: Environment, hosts: HostResults, request: Request, say: Say, *, lock: bool = False
) -> Iterator[Session]:
    """The session for the stages. It opens its own ssh connections, because this task can't use Ansible's."""
    told = host_results.host_summaries(loaded.spec, hosts)
    seen = SeenHosts(told, host_results.start_states(loaded.servers, hosts), LEFT_OUT)
    with hosts_platform(loaded, lock=lock, say=say, seen=seen) as platform:
        progress = terminal.PlainProgress(_Lines(say))
        yield Session(loaded, platform, request, progress, lambda text: say(f"WARNING {text}"), for_ansible)


def _on_pods(loaded: Environment, request: Request, say: Say) -> Result:
    """Runs the request, or shows what would be written to Kubernetes and changed on running servers."""
    progress = terminal.PlainProgress(_Lines(say))
    outcome = run(loaded, request, FrontEnd(progress=progress, warn=say, wording=for_ansible))
    if (seen := outcome.preview) is None:
        return _shown(outcome, request.reports, say) | {"changed": outcome.changed}
    if seen.error is not None:
        raise seen.error
    objects = [change for place in seen.places for change in place.changes]
    steps = [str(step) for step in seen.servers.made.steps] if seen.servers is not None else []
    text = "".join(f"{line}\n" for line in (*objects, *steps))
    return {"changed": bool(text), "steps": steps, "diff": {"prepared": text}}


def _planned(loaded: Environment, hosts: HostResults, request: Request, say: Say) -> Result:
    if waiting := host_results.hosts_with_changes(hosts):
        text = f"the plan can be shown once the servers run; first, changes are needed on {', '.join(waiting)}\n"
        return {"changed": True, "msg": text, "diff": {"prepared": text}}
    with _session(loaded, hosts, request, say) as session:
        seen = plan(session)
    made = seen.made
    return {
        "changed": not made.empty,
        "fingerprint": made.fingerprint,
        "steps": [str(step) for step in made.steps],
        "hazards": [{"code": h.code, "subject": h.subject, "message": h.message} for h in made.hazards],
        "diff": {"prepared": plan_text(made, seen.price, full=True)},
    }


def _shown(done: Outcome, reports: Path, say: Say) -> Result:
    """Prints the report, and returns the values that other tasks may need."""
    proof, record = done.proof, done.record
    assert proof is not None
    assert record is not None
    out = io.StringIO()
    terminal.report_table(proof.report, record, terminal.console_on(out))
    say(out.getvalue())
    result: Result = {
        "changed": proof.changed,
        "verdict": record.verdict.value,
        "steps": list(record.steps),
        "findings": [
            {"code": f.code, "severity": f.severity.value, "subject": f.subject, "message": f.message}
            for f in proof.report.findings
        ],
        "nodes": {str(endpoint): node for endpoint, node in proof.identities.items()},
        "report": str(reports / "latest.html"),
    }
    return result if proof.report.healthy else result | {"failed": True, "msg": out.getvalue(), "exit_code": 1}


class _Lines(io.StringIO):
    """A stream that passes each written line to `say`."""

    def __init__(self, say: Say) -> None:
        super().__init__()
        self._say = say

    def write(self, text: str) -> int:
        self._say(text.rstrip("\n"))
        return len(text)
