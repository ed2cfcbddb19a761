"""Prepares Kubernetes nodes for our pods over SSH, and checks them again afterwards.

Each node is checked first. So a second run changes nothing and does not send the image again.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from shardwright.errors import ApplyError, ObservationError, ShardwrightError, merged
from shardwright.model.placement import PlaceForecast
from shardwright.model.script_output import Output
from shardwright.parallel import run_parallel
from shardwright.platforms.kubernetes.nodes import SKEW, NodeImage, NodeState, lacks, look, node_state, prepare
from shardwright.platforms.kubernetes.oci_archive import ARCHITECTURES
from shardwright.ports import Shell
from shardwright.spec.model import HostSpec

LOOK_SECONDS, PREPARE_SECONDS = 60.0, 900.0
AT_ONCE = 8


def prepare_nodes(
    nodes: Sequence[HostSpec], image: NodeImage | None, shell: Shell, now: Callable[[], float], *, nfs: bool = False
) -> list[str]:
    """Prepare nodes, several at a time. Returns the changes as text.

    Args:
        nodes: the nodes, with their SSH settings.
        image: the image that they must have; None if pods use an image from a registry.
        shell: runs scripts on the nodes as root.
        now: our clock, in seconds since 1970.
        nfs: whether the volumes of the pods are on an NFS server.

    Raises:
        ShardwrightError: all problems on all nodes. Codes: ``node-not-ready``, ``node-no-containerd``, ``node-clock``,
            ``node-hostname``, ``node-architecture``, and those of failed changes.
    """
    states, digest = _look(nodes, image, shell, now)

    def prepared(node: HostSpec) -> list[str]:
        state, began = states[node], now()
        if missing := tuple(lacks(image, state, nfs=nfs, digest=digest)):
            state = _state(node, shell.change(node, prepare(image, missing), seconds=PREPARE_SECONDS), began, now())
        if left := tuple(lacks(image, state, nfs=nfs, digest=digest)):
            text = f"{node.name}: after all changes it still needs: {'; '.join(lack.text for lack in left)}"
            raise ApplyError("node-not-ready", text, hint="something else on the node changes it back: look for it")
        return [f"{node.name}: {lack.text}" for lack in missing]

    return [text for texts in on_each(nodes, prepared) for text in texts]


def forecast_nodes(
    nodes: Sequence[HostSpec], image: NodeImage | None, shell: Shell, now: Callable[[], float], *, nfs: bool = False
) -> tuple[PlaceForecast, ...]:
    """What `prepare_nodes` would do with these arguments, or why it would refuse. Changes nothing."""
    try:
        states, digest = _look(nodes, image, shell, now)
    except ShardwrightError as error:
        refused = error.code.startswith(("node-", "image-", "bundle"))
        return (PlaceForecast("nodes", refusals=(error,)) if refused else PlaceForecast("nodes", unseen=error),)
    missing = {node: lacks(image, state, nfs=nfs, digest=digest) for node, state in states.items()}
    return tuple(PlaceForecast(node.name, tuple(lack.text for lack in found)) for node, found in missing.items())


def _look(
    nodes: Sequence[HostSpec], image: NodeImage | None, shell: Shell, now: Callable[[], float]
) -> tuple[dict[HostSpec, NodeState], str]:
    """The state of each node, and the digest that the image must have."""

    def looked(node: HostSpec) -> NodeState:
        began = now()
        state = _state(node, shell.read(node, look(image), seconds=LOOK_SECONDS), began, now())
        _judge(node, state, image)
        return state

    states = dict(zip(nodes, on_each(nodes, looked), strict=True))
    if errors := _same_names(states):
        raise merged(errors, subject="nodes")
    return states, _digest(image, states) if image is not None else ""


def on_each[A](nodes: Sequence[HostSpec], work: Callable[[HostSpec], A]) -> list[A]:
    """Call `work` for several nodes at a time.

    Raises:
        ShardwrightError: the errors of all nodes.
    """

    def attempt(node: HostSpec) -> A | ShardwrightError:
        try:
            return work(node)
        except ShardwrightError as error:
            return error

    results = run_parallel(attempt, nodes, limit=AT_ONCE)
    if errors := [result for result in results if isinstance(result, ShardwrightError)]:
        raise merged(errors, subject="nodes")
    return [result for result in results if not isinstance(result, ShardwrightError)]


def _digest(image: NodeImage, states: Mapping[HostSpec, NodeState]) -> str:
    """The digest that all nodes must have. If they share one, keep it: images built elsewhere differ in their shell."""
    first, *others = {state.image if state.pinned else "" for state in states.values()}
    return first if first and not others else image.digest()


def _state(node: HostSpec, output: Output, began: float, ended: float) -> NodeState:
    try:
        if output.ok:
            return node_state(output.lines, began, ended)
    except ValueError:
        pass
    raise script_error(node, output)


def script_error(node: HostSpec, output: Output) -> ApplyError:
    """The error of a script that failed, with the code and the hint that it printed."""
    said = " ".join(output.errors)[-400:] or "it ended without a word"
    coded = said.partition("[")[2].partition("] ")
    code, words = (coded[0], coded[2]) if coded[2] else ("node-not-ready", said)
    seen, _, hint = words.partition("; hint: ")
    return ApplyError(code, f"{node.name}: {seen}", hint=hint or "run it again, or look at the node")


def _judge(node: HostSpec, state: NodeState, image: NodeImage | None) -> None:
    """Reject a node with a problem that we can't fix from here."""
    if image is not None and state.silent:
        text = f"{node.name}: containerd does not answer: {state.silent}"
        hint = (
            "is this a node of the cluster? With another container runtime:  shardwright image build --out engine.tar  "
            "then import that on each node, and write the name that it prints into kubernetes.image"
        )
        raise ObservationError("node-no-containerd", text, hint=hint)
    if image is not None and state.arch not in image.arches:
        text = f"{node.name}: its architecture is {state.arch}, and the bundled engine is for {', '.join(image.arches)}"
        hint = "name an image for it in kubernetes.image, or remove the node from kubernetes.nodes"
        if state.arch in ARCHITECTURES:
            hint = f"{image.build_command} --arch {state.arch}; then add the file to kubernetes.bundles"
        raise ObservationError("node-architecture", text, hint=hint)
    if abs(state.skew) > SKEW:
        text = f"{node.name}: its clock is {abs(state.skew):.0f} s {'ahead' if state.skew > 0 else 'behind'}"
        raise ObservationError("node-clock", text, hint="let chrony or systemd-timesyncd keep its time")


def _same_names(found: Mapping[HostSpec, NodeState]) -> list[ShardwrightError]:
    """Find nodes with the same hostname.

    NFS 4 servers identify clients by it, so two such nodes would lose each other's locks.
    """
    errors: list[ShardwrightError] = []
    first: dict[str, HostSpec] = {}
    for node, state in found.items():
        other = first.setdefault(state.hostname, node)
        if other is not node:
            text = f"{other.name} and {node.name} both have the hostname {state.hostname}"
            errors.append(ObservationError("node-hostname", text, hint="hostnamectl set-hostname NAME on one of them"))
    return errors
