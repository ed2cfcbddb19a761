"""Translates commands and options in messages for the front end that shows them. Pure.

Code that writes a message does not know the front end. It writes an option as ``--data NAME=VALUE``, and a consent also
as ``--allow NAME``. Each front end shows it in its own spelling. A whole command in a message keeps the spelling of its
program: `shardwright` has flags, and `pyinfra` has ``--data``. Helm is a front end, too: it has values and kubectl.

It does not know the environment either: it writes `ENVIRONMENT`, which the run replaces with its directory.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Callable, Collection, Sequence
from pathlib import PurePath

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.run import Command

Wording = Callable[[str], str]
"""Translates a text for a front end."""
ENVIRONMENT = "inventories/NAME"
"""Placeholder for the directory of the environment."""
DEPLOY_LINE = f"shardwright deploy {ENVIRONMENT}"
LOGS_LINE = f"shardwright logs {ENVIRONMENT}"
STATUS_LINE = f"shardwright status {ENVIRONMENT}"
"""The commands in which many hints end."""
UNSAVED = "SPEC.yml"
"""Stands for a spec that was given as a mapping: the command line needs it as a file, or in an Ansible inventory."""
FIREWALL = "if a firewall blocks the client ports for this machine, open them, or set  transport: ssh  in cluster.yml"
WITHOUT_SUDO = "the run does not use sudo"
USE_SUDO = "log in as root, or set  ssh: {sudo: true}  and no _sudo=False"
_HOST_UPGRADE = re.compile(r"With your command that upgrades a host: .*? ask for it under engine")
_USUAL_FILE = re.compile(r"(?<![\w./@-])(?<!--inventory )cluster\.yml\b")
"""Where it means the spec. An inventory or a file of variables may have that name, too."""
_ARGUMENT = re.compile(rf"{ENVIRONMENT}(?![\w/])")
_COMMAND = re.compile(
    rf"(\b(?:shardwright (?:{'|'.join(Command)}|storage)\b|pyinfra(?::| -| \S+\.py))"
    r".*?(?=  |[;,.] |\)|$))",
    re.MULTILINE,
)
"""A whole command. Two blanks or punctuation end it."""
_CONSENTS = re.compile(r"--allow [a-z][a-z,-]*[a-z](?: --allow [a-z][a-z,-]*[a-z])*")
_DATA_CONSENTS = re.compile(r"--data allow=([a-z-]+(?:,[a-z-]+)*)")
_DATA_SWITCH = re.compile(r"--data (\w+)=(yes|no)\b")
_DATA_VALUE = re.compile(r"--data ('?)(\w+)=")


def place_of(file: PurePath) -> str:
    """What a command line calls the spec in `file`: the directory of a cluster.yml, else the file itself."""
    return os.path.relpath(file.parent if file.name == "cluster.yml" else file)


def for_environment(place: str, options: Sequence[str] = (), *, by_ansible: bool = False) -> Wording:
    """Replaces the placeholder with `place`. If that is a file, its name also replaces ``cluster.yml``.

    `options` are those that commands need, too, such as the inventory if the spec names none. `by_ansible`: they
    let Ansible find a spec that is no file.
    """
    name = "the spec" if place == UNSAVED else os.path.basename(place)
    needs_place = place != UNSAVED or not by_ansible

    def worded(text: str) -> str:
        if options:
            words = f"{ENVIRONMENT} {shlex.join(options)}" if needs_place else shlex.join(options)
            text = _ARGUMENT.sub(lambda _: words, text)
        if place.endswith((".yml", ".yaml", ".json")):
            text = _USUAL_FILE.sub(lambda _: name, text).replace(f"{ENVIRONMENT}/cluster.yml", ENVIRONMENT)
        return text.replace(ENVIRONMENT, place)

    return worded


def for_pods(text: str) -> str:
    """For Kubernetes, which has no ``transport`` and no `reboot`."""
    text = _HOST_UPGRADE.sub("Name an image with that exact version as kubernetes.image", text)
    return text.replace(FIREWALL, "check for a hung volume, or a NetworkPolicy that blocks this machine")


def for_command_line(text: str) -> str:
    """For `shardwright`, also if it runs pyinfra."""
    return _spelled(text, _as_flags)


def for_pyinfra(text: str) -> str:
    """For `pyinfra`."""
    return _spelled(text, _as_data)


def for_ansible(text: str) -> str:
    """For `ansible-playbook`, which gets root only by `become`."""
    text = text.replace(WITHOUT_SUDO, "the play does not make it root by become")
    text = text.replace(USE_SUDO, "write  become: true  in the play, and don't set ansible_become to false")
    return _spelled(text, lambda part: _DATA_VALUE.sub(r"-e \1shardwright_\2=", _as_data(part)))


def _spelled(text: str, spelling: Wording) -> str:
    """The text with `spelling` for the options that are not part of a whole command."""
    parts = _COMMAND.split(text)
    parts[::2] = map(spelling, parts[::2])
    parts[1::2] = [_as_flags(command) if command.startswith("shardwright") else command for command in parts[1::2]]
    return "".join(parts)


def _as_flags(text: str) -> str:
    text = _DATA_CONSENTS.sub(lambda found: " ".join(f"--allow {name}" for name in found[1].split(",")), text)
    text = _DATA_SWITCH.sub(lambda found: _flag(found[1] if found[2] == "yes" else f"no_{found[1]}"), text)
    return _DATA_VALUE.sub(lambda found: f"{_flag(found[2])} {found[1]}", text)


def _flag(name: str) -> str:
    return "--" + name.replace("_", "-")


def _as_data(text: str) -> str:
    return _CONSENTS.sub(lambda found: "--data allow=" + ",".join(found[0].split()[1::2]), text)


# --- the reconciler: nobody starts its deploys, or gives them options -----------------------------------------------------

STANDING = (HazardKind.DELETES_VOLUMES, HazardKind.SKIPS_DOWN_MEMBERS)
"""The consents that need no token. They describe a StorageClass, or a state that lasts for many deploys."""
CHART_MOUNT = "/etc/shardwright"
"""Where the chart's pod has cluster.yml."""
_MOUNTED = rf"(?:{ENVIRONMENT}|[./]*{CHART_MOUNT})(?:/cluster\.yml)?(?![\w/])"
_ASKED = r"(?:--data allow=|--allow )(?P<names>[a-z-]+(?:,[a-z-]+)*)"
_DEPLOY_COMMAND = re.compile(
    rf"(?:\brun:? +)?shardwright deploy \S+?(?: {_ASKED})?"
    r"(?P<rest>  (?=[a-z]+s\b|help\b)|  (?=again|until)|(?=  |[;,.] |\)|$))",
    re.MULTILINE,
)
"""A deploy with no option but consents. If a verb follows, the command is the subject of a sentence."""
_START = r"(?:^|(?<=^- )|(?<=[:;,(] )|(?<=\band )|(?<=\b[Tt]hen )|(?<=\bor )|(?<=  ))"
_TRY_AGAIN = re.compile(rf"{_START}(?:run the same command|run the deploy|run it|run|deploy) again\b", re.MULTILINE)
_DEPLOY_NOW = re.compile(
    rf"{_START}(?:run (?:a|the) deploy|deploy)(?=$|[:;,.)]| \(| (?:at|first|that|the|an|with)\b|  )", re.MULTILINE
)
_NO_RESTART = re.compile(r"(?:deploy with )?--data restart=no\b")
_FIELD = re.compile(r"(?<![\w./-])(?:(?P<user>users\.[\w-]+\.(?:password|previous|retired)\b)|(?!tls\.key)[a-z]+\.\w+)")
"""Perhaps the start of a path in cluster.yml. But ``tls.key`` is also a key of Secrets."""
_LINE_OF_FILE = re.compile(rf"^{_MOUNTED}(?::\d+)?:(?P<field> (?=\S+ \[))?", re.MULTILINE)
"""The lines are those of the JSON that the chart has made, so they would mislead."""
_RUNS_IN_POD = re.compile(
    rf"(?<!-- )\bshardwright (?:explain\b|(?:[a-z]+ ){{1,2}}{_MOUNTED}.*?(?=  |[;,.] |\)|$))", re.MULTILINE
)
_RIGHTS = "set clusterRole: true in values.yaml"
HELM_PHRASES = {
    r"give (?:your cluster|the new deployment) another name(?: or namespace)?(?: in cluster\.yml)?": (
        "set another cluster.name in values.yaml"
    ),
    r"give this user the ClusterRole that this command prints:  shardwright explain kubernetes-role": _RIGHTS,
    r"give this user the Role that this command prints:  shardwright explain kubernetes-role": (
        f"run helm upgrade, which restores the chart's Role; for objects beyond the namespace, {_RIGHTS}"
    ),
    r"run this on a machine of your clients: shardwright verify \S+": "connect from a machine of your clients",
    r"add  image: (?=docker\.io)": "add  kubernetes.image: ",
    r"then, from here:": "then",
    r"copy the directory tls from the machine that first deployed the cluster(?: and put it beside cluster\.yml)?": (
        "store the CA that the cluster was deployed with (shardwright explain reconcile)"
    ),
}
"""Patterns of hints, and what a user of Helm does instead."""


_VARIABLE_SOURCE = re.compile(r"\{env: \w+\}(?:(?:,| or) \{(?:file|command): [^}]*\})*")
_TYPED_VARIABLE = re.compile(r"read -rs (\w+) && export \w+  and type it; in a pipeline, make it a secret")
_SNIPPET = re.compile(r"(?<=  )([a-z_]+)(?=: \S)|(?<=\bunder )(?:users|settings|persistence)\b")
"""Perhaps a top-level field of cluster.yml, in a line that the user is to write."""


def with_secrets(text: str) -> str:
    """For the pods of the chart, which get their passwords from Secrets."""
    text = _TYPED_VARIABLE.sub(r"write {secret: NAME/KEY} instead; or put \1 into env or envFrom in values.yaml", text)
    text = re.sub(r"(?<=put its password into )\w+", "that Secret", text)
    return _VARIABLE_SOURCE.sub("{secret: NAME/KEY}", text)


def for_reconciler(token: str) -> Wording:
    """For a reconciler that was started by hand. Its consents need `token`."""

    def consent(words: list[str]) -> str:
        return f"add {' and '.join(words)} to allow (on the command line of the reconciler)"

    return lambda text: for_command_line(_unattended(text, token, consent))


def for_helm(token: str, cluster: str, namespace: str, fields: Collection[str]) -> Wording:
    """For the reconciler of the chart. Its user changes values, and runs commands with kubectl in its pod.

    `fields` are those of cluster.yml, as ``FIELD`` and ``SECTION.FIELD``. In the values, they are under ``cluster``.
    """
    pod = f"kubectl exec -n {namespace} deployment/{cluster}-reconciler --"

    def consent(words: list[str]) -> str:
        return f"add {' and '.join(words)} to allow in values.yaml, and run helm upgrade"

    def in_pod(command: re.Match[str]) -> str:
        words = re.sub(_MOUNTED, CHART_MOUNT, command[0])
        loss = "  (the backup ends with that pod: fetch it with kubectl cp)" if " backup create " in words else ""
        return f"{pod} {words}{loss}"

    def value(path: re.Match[str]) -> str:
        return f"cluster.{path[0]}" if path["user"] or path[0] in fields else path[0]

    def values(part: str) -> str:
        part = _FIELD.sub(value, _USUAL_FILE.sub("values.yaml", part))
        return _SNIPPET.sub(lambda field: f"cluster.{field[0]}" if field[0] in fields else field[0], part)

    def worded(text: str) -> str:
        text = with_secrets(text).replace("kubectl -n NAMESPACE ", f"kubectl -n {namespace} ")
        for pattern, phrase in HELM_PHRASES.items():
            text = re.sub(pattern, phrase, text)
        text = _LINE_OF_FILE.sub(lambda found: "values.yaml: cluster." if found["field"] else "values.yaml:", text)
        text = _outside_commands(
            text, lambda part: _NO_RESTART.sub(f"run  shardwright deploy {ENVIRONMENT} --data restart=no", part)
        )
        text = for_command_line(_unattended(text, token, consent))
        text = _outside_commands(text, values)
        return _RUNS_IN_POD.sub(in_pod, text)

    return worded


def _unattended(text: str, token: str, consent: Callable[[list[str]], str]) -> str:
    """The text for somebody who can't start a deploy. `consent` says how to give these words to the reconciler."""

    def asked(found: re.Match[str]) -> str:
        names = found["names"].split(",")
        return consent([name if name in STANDING else f"{name}@{token}" for name in names])

    def deploy(found: re.Match[str]) -> str:
        following = found.string[found.end() :]
        if found["rest"] and not following.startswith(("again", "until")):
            return f"{asked(found)}: the next deploy " if found["names"] else "the next deploy "
        return (asked(found) if found["names"] else "let the reconciler deploy") + found["rest"][:1]

    def prose(part: str) -> str:
        part = _DEPLOY_NOW.sub("let the reconciler deploy", _TRY_AGAIN.sub("let the reconciler try again", part))
        return re.sub(rf"(?:(?:let the reconciler )?deploy with )?{_ASKED}", asked, part)

    return _outside_commands(_DEPLOY_COMMAND.sub(deploy, text), prose)


def _outside_commands(text: str, wording: Wording) -> str:
    parts = _COMMAND.split(text)
    parts[::2] = map(wording, parts[::2])
    return "".join(parts)
