"""`PodCas`: looks at the CAs in the pods, and carries out a `CaChange`.

This machine can't verify a server of the old CA, and has no client certificate for it. So all steps run in the pods.
Passwords go there through the API server, as the input of a shell.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from uuid import uuid4

from shardwright.engines import quote
from shardwright.errors import ApplyError
from shardwright.model.certificates import Certificates
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.process import SERVER
from shardwright.model.progress import Progress, reporting
from shardwright.platforms.kubernetes.ca_change import (
    PROXIES,
    SENTINEL,
    CaChange,
    ContainerFiles,
    Handshake,
    must_restart,
    name_of_set,
    obstacle,
    parse_look,
    plan_ca_change,
)
from shardwright.platforms.kubernetes.containers import CERTIFICATES, CONFIG
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.manifests import script_values, tls_secret
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.ports import Clock, RequireLock
from shardwright.rendering import render
from shardwright.spec.model import ClusterSpec
from shardwright.waiting import Wait

LIMIT, STEP_LIMIT = 150.0, 20.0
"""Seconds for a kubelet to update files or restart a container, and for which a step is tried again."""
CONNECT_SECONDS, SECONDS = 10.0, 30.0
_LOOK_AT_PROXY = f"""\
echo 'shardwright-set loaded works'
cat {CONFIG}/ca.crt && cd {CERTIFICATES} || exit
sum=$(cat ca.crt tls.crt tls.key | sha256sum)
printf '\\nshardwright-set %s absent\\nok\\n' "${{sum%% *}}"
"""
"""Its image has no client. But it runs with a copy of the CAs, which it makes at its start."""


@dataclass(frozen=True, slots=True)
class Look:
    """The containers that have answered, and why those of pods that are Ready have not."""

    containers: list[ContainerFiles]
    failures: list[str]


@dataclass(frozen=True, slots=True)
class PodCas:
    """The pods of a cluster with `tls.secret`. `wanted` has the files of that Secret."""

    api: Api
    clock: Clock
    spec: ClusterSpec
    wanted: Certificates
    progress: Progress

    def look(self) -> Look:
        """Ask each running server, Sentinel and proxy. One that is down reads the Secret at its start."""
        places = []
        for pod in read_pods(self.api, self.spec.name).values():
            if pod.address and not pod.leaving:
                places += [(pod, name) for name in (SERVER, SENTINEL, *PROXIES) if name in pod.containers]

        def ask(place: tuple[PodState, str]) -> ContainerFiles | str:
            pod, container = place
            try:
                return self._look_at(pod.name, container)
            except OSError as error:
                return f"{pod.name} can't be entered: {error}" if pod.ready else ""

        answers = self.api.run_parallel(ask, places)
        containers = [one for one in answers if isinstance(one, ContainerFiles)]
        return Look(containers, [one for one in answers if one and isinstance(one, str)])

    def await_files(self) -> Look:
        """Make the kubelets update the Secret's files now, and wait until nothing stands in the way of a change.

        Raises:
            ApplyError: ``tls-not-renewed``.
        """
        wait = Wait(self.clock, LIMIT, pause=1.0, longest_pause=5.0, progress=self.progress, phase="new CA")
        reasons: list[str] = []
        for _ in wait:
            look = self.look()
            late = {one.pod: reason for one in look.containers if (reason := obstacle(one, self.wanted))}
            reasons = [*look.failures, *late.values()]
            if not reasons:
                return look
            wait.tell(reasons[0])
            for pod in late:  # see `refresh_files`
                self.api.mark("Pod", pod, annotations={"shardwright/certificates": uuid4().hex})
        raise self._error(reasons[0])

    def plan(self, look: Look) -> CaChange | None:
        """See `plan_ca_change`."""
        return plan_ca_change(self.wanted, look.containers)

    def carry_out(self, change: CaChange, require_lock: RequireLock) -> None:
        """Take the steps. Each ends in all pods before the next one begins.

        Raises:
            ShardwrightError: ``tls-not-renewed``, ``lock-lost``.
        """
        new, servers = name_of_set(self.wanted), change.servers
        require_lock()
        self._step("trust both CAs", {pod: ("trust", new, change.cas, shown) for pod, shown in servers.items()})
        require_lock()
        self._step("show the new certificate", dict.fromkeys(servers, ("show", new, change.cas)))
        for group in change.restarts:
            require_lock()
            self._restart(group)
        require_lock()
        self._step("drop the old CA", dict.fromkeys(servers, ("distrust", new)))

    def forget(self, look: Look) -> None:
        """Delete the earlier files in the pods, once no process needs them."""

        def delete(one: ContainerFiles) -> None:
            with suppress(OSError):  # the next deploy finds them again
                self._run(one.pod, one.container, ("forget", name_of_set(self.wanted)))

        by_pod = {one.pod: one for one in look.containers if one.earlier and one.container not in PROXIES}
        self.api.run_parallel(delete, by_pod.values())

    def _step(self, name: str, commands: Mapping[str, Sequence[str]]) -> None:
        logins = [f"AUTH {quote(one.user)} {quote(one.password.reveal())}" for one in self.spec.security.logins]
        left = dict(commands)

        def take(pod: str) -> str:
            try:
                self._run(pod, SERVER, left[pod], logins)
            except OSError as error:
                return f"{pod}: {error}"
            del left[pod]
            return ""

        with reporting(self.progress, name):
            self._until(name, STEP_LIMIT, lambda: self.api.run_parallel(take, [*left]))

    def _restart(self, group: Sequence[ContainerFiles]) -> None:
        """End the containers, and the kubelet starts them again. The servers of their pods keep running."""
        before = read_pods(self.api, self.spec.name)
        serving = {one.pod for one in group if one.pod in before and before[one.pod].ready}

        def end(one: ContainerFiles) -> None:
            with suppress(OSError):  # this shell ends with the container; the wait finds one that has stayed
                PodStreams(self.api).script(one.pod, "kill 1", CONNECT_SECONDS, SECONDS, container=one.container)

        def unready() -> list[str]:
            ready = {pod.name for pod in read_pods(self.api, self.spec.name).values() if pod.ready}
            return [f"{pod} is not Ready" for pod in sorted(serving - ready)]

        name = f"restart {group[0]}" if len(group) == 1 else "restart the proxies and Sentinels"
        with reporting(self.progress, name):
            self.api.run_parallel(end, group)
            self._until(name, LIMIT, lambda: self.api.run_parallel(self._why_not_back, group))
            # The Service should keep a pod. But one that stays unready must not leave the Sentinels divided.
            Wait(self.clock, STEP_LIMIT, pause=0.5).still_missing(unready)

    def _why_not_back(self, old: ContainerFiles) -> str:
        try:
            now = self._look_at(old.pod, old.container)
        except OSError:
            return f"{old} does not run yet"
        listens = old.container in PROXIES or now.mounted.handshake is Handshake.WORKS
        return "" if listens and not must_restart(now, self.wanted) else f"{old} has not started with the new files"

    def _until(self, phase: str, limit: float, reasons: Callable[[], Sequence[str]]) -> None:
        wait = Wait(self.clock, limit, pause=1.0, progress=self.progress, phase=phase)
        wait.until(lambda: next(filter(None, reasons()), ""), self._error)

    def _error(self, reason: str) -> ApplyError:
        secret = tls_secret(self.spec)
        hint = (
            f"fix that, and run  shardwright deploy {ENVIRONMENT}  again; or put the old files back into the Secret; or "
            f"stop the cluster, which keeps its saved data:  shardwright remove {ENVIRONMENT} "
            "--data allow=stops-servers  and deploy again"
        )
        return ApplyError(
            "tls-not-renewed", f"the pods did not change to the CA of Secret {secret}: {reason}", hint=hint
        )

    def _look_at(self, pod: str, container: str) -> ContainerFiles:
        return parse_look(pod, container, self._run(pod, container, ("look",)))

    def _run(self, pod: str, container: str, command: Sequence[str], logins: Sequence[str] = ()) -> list[str]:
        """Run a function of `change-ca.sh`, and return its output. Raises `OSError` with the reason of a failure."""
        script = _LOOK_AT_PROXY
        if container not in PROXIES:
            values = script_values(self.spec) | {"port_variable": "port" if container == SERVER else "sentinel_port"}
            script = render("kubernetes/change-ca.sh.j2", values)
            script += "logins=" + shlex.quote("\n".join(logins)) + "\n" + shlex.join(command)
        lines = PodStreams(self.api).script(pod, script, CONNECT_SECONDS, SECONDS, container=container)
        if lines[-1:] != ["ok"]:
            raise OSError(lines[-1] if lines else "its container does not run")
        return lines[:-1]
