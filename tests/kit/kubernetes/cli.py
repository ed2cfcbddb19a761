"""The lab's command line: `python -m tests.kit.kubernetes VERB`, from the top of a checkout, as root."""

from __future__ import annotations

import argparse
import os
import sys
import time
from pathlib import Path

from tests.kit.kubernetes.lab import DEFAULT_LAB, KubernetesLab
from tests.kit.lab.common import LabError, Unavailable


def main(argv: list[str] | None = None) -> int:
    """Run one verb.

    Returns 0 if it worked, 1 if it failed, 3 if a lab can't run here; otherwise the command's exit code.

    The reason of a failure is on stderr.
    """
    options = _parser().parse_args(argv)
    lab = KubernetesLab(options.lab, say=lambda text: print(f"kubernetes: {text}", file=sys.stderr, flush=True))
    reason = KubernetesLab.available()
    try:
        if reason:
            raise Unavailable(reason)
        return _do(options, lab)
    except Unavailable as error:
        # In one line: scripts/test takes the last one as the reason.
        print("kubernetes: not possible here:", *str(error).split(), file=sys.stderr)
        return 3
    except LabError as error:
        print(f"kubernetes: ERROR: {error}", file=sys.stderr)
        return 1


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.kit.kubernetes", description=__doc__)
    parser.add_argument("--lab", default=DEFAULT_LAB, help="which lab, if there are several (default: %(default)s)")
    verbs = parser.add_subparsers(dest="verb", required=True, metavar="VERB")

    def verb(name: str, about: str) -> argparse.ArgumentParser:
        return verbs.add_parser(name, help=about, description=about)

    verb("build", "build Kubernetes into the cache, once for each version")
    verb("up", "have a lab running").add_argument("nodes", type=int, nargs="?", default=3, metavar="NODES")
    verb("down", "end the lab and remove all of it")
    verb("kubeconfig", "the path of the administrator's kubeconfig")
    verb("image", "give an OCI archive's image to every node").add_argument("archive", type=Path)
    verb("stop", "lose a node: every process on it is killed").add_argument("node")
    verb("start", "boot a lost node on the disk that it had").add_argument("node")
    run = verb("exec", "run a command on a node as root: exec NODE -- CMD")
    run.add_argument("node")
    run.add_argument("command", nargs="+", metavar="CMD")
    verb("kubectl", "run kubectl: kubectl -- ARGUMENTS").add_argument("command", nargs="+", metavar="ARGUMENT")
    return parser


def _do(options: argparse.Namespace, lab: KubernetesLab) -> int:
    match options.verb:
        case "build":
            print(lab.prepare())
        case "up":
            begun = time.monotonic()
            lab.up(options.nodes)
            lab.say(f"{options.nodes} nodes Ready in {time.monotonic() - begun:.1f} s")
            print(f"export KUBECONFIG={lab.kubeconfig}")
        case "down":
            lab.down()
        case "kubeconfig":
            print(lab.kubeconfig)
        case "image":
            lab.import_image(options.archive)
        case "stop" | "start":
            getattr(lab, options.verb)(options.node)
        case "exec":
            return _run(lab.node(options.node).command(*options.command))
        case "kubectl":
            return _run(lab.kubectl_command(*options.command))
    return 0


def _run(words: list[str]) -> int:
    return os.spawnvp(os.P_WAIT, words[0], words)
