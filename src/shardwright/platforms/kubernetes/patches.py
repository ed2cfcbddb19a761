"""`patched`: applies `kubernetes.patches` to the manifests of pods and Services. Pure.

A manifest that no patch is for keeps its text. The others are read and written again, and lose their inner comments.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from itertools import takewhile
from typing import Any

from shardwright.errors import Problem, SpecError
from shardwright.model.process import SERVER
from shardwright.platforms.kubernetes.relied_fields import broken_fields
from shardwright.platforms.kubernetes.strategic_merge import Malformed, merged
from shardwright.server.file_quoting import json_text, yaml_text
from shardwright.spec.model.policies import Patch
from shardwright.spec.text.scalars import printable
from shardwright.spec.text.yaml_lines import load_own

_KINDS = {"StatefulSet": "Pod", "Service": "Service"}
"""The kind of the patches for each kind of manifest."""
_CONTAINERS = ("containers", "initContainers")
Texts = Mapping[tuple[str, str], str]


def patched(texts: Texts, patches: Sequence[Patch]) -> Texts:
    """The manifests that the patches change. `texts` and the result have the YAML by kind and name.

    Raises:
        SpecError: ``patch-malformed``, ``patch-unused``, ``patch-breaks-cluster``; with all such problems.
    """
    results, problems = {}, [*_unused(texts, patches)]
    for (kind, name), text in texts.items():
        fitting = [(number, patch) for number, patch in enumerate(patches) if _fits(patch, kind, name)]
        if fitting:
            results[kind, name] = _patched_text(text, fitting, problems)
    if problems:
        raise SpecError(dict.fromkeys(problems), file="cluster.yml")
    return results


def patched_labels(text: str, patches: Iterable[Patch]) -> dict[str, str]:
    """The labels of the pods: those in the YAML `text`, after the patches."""
    labels = load_own(text)
    for patch in patches:
        labels |= json.loads(patch.body)["metadata"].get("labels", {}) if patch.kind == "Pod" else {}
    return {name: value for name, value in labels.items() if value is not None}


def _fits(patch: Patch, kind: str, name: str) -> bool:
    return _KINDS.get(kind) == patch.kind and fnmatchcase(name, patch.name)


def _unused(texts: Texts, patches: Sequence[Patch]) -> Iterator[Problem]:
    services = [name for kind, name in texts if kind == "Service"]
    for number, patch in enumerate(patches):
        if not any(_fits(patch, kind, name) for kind, name in texts):
            wanted, hint = (
                f"the name of a Service, such as {', '.join(services[:3])}",
                "correct it; * stands for any text",
            )
            yield _problem("patch-unused", number, patch, f"no Service {patch.name}", wanted, hint)


def _patched_text(text: str, patches: Iterable[tuple[int, Patch]], problems: list[Problem]) -> str:
    """The text after these numbered patches. Adds their problems to `problems`."""
    whole = load_own(text)
    target = whole["spec"]["template"] if whole["kind"] == "StatefulSet" else whole
    ours = dict(target)
    for number, patch in patches:
        body = json.loads(patch.body)
        if patch.kind == "Pod" and SERVER not in _names(ours, "containers"):
            body = _without_server(body, _names(ours, "containers"))
        try:
            result = merged(target, body)
        except Malformed as error:
            found = f"{error.found} in {error.path}"
            problems.append(_problem("patch-malformed", number, patch, found, error.wanted, "correct the patch"))
            continue
        if faults := [*_faults(number, patch, ours, result)]:
            problems += faults
        else:
            target.update(result)
    if account := target["spec"].get("serviceAccountName"):
        target["spec"]["serviceAccount"] = account  # see `spec.checks.kubernetes.section_of`
    elif "serviceAccountName" in ours["spec"]:
        target["spec"].pop("serviceAccount", None)
    comments = takewhile(lambda line: line.startswith("#"), text.splitlines())
    return "\n".join((*comments, *_lines(whole))) + "\n"


def _without_server(body: dict[str, Any], own: Sequence[str]) -> dict[str, Any]:
    """A patch for the pod that has only a Sentinel, in one of its `own` containers. Others would expect a server."""
    spec = body.get("spec", {})
    containers, first = (spec.pop(field, None) or [] for field in _CONTAINERS)
    if not isinstance(containers, list) or not isinstance(first, list):
        return body  # the pods of the servers report that
    kept = [one for one in (*containers, *first) if isinstance(one, dict) and one.get("name") in own]
    lists = {"containers": kept, "initContainers": [one for one in first if one not in kept]}
    return body | {"spec": spec | {field: items for field, items in lists.items() if items}}


def _faults(number: int, patch: Patch, ours: Mapping[str, Any], result: Mapping[str, Any]) -> Iterator[Problem]:
    for verb, path, hint in broken_fields(ours, result):
        found, wanted = f"a patch that {verb} {path} of a {patch.kind}", "no change there"
        yield _problem("patch-breaks-cluster", number, patch, found, wanted, hint)
    for field in _CONTAINERS:
        for container in result.get("spec", {}).get(field, ()):
            if "image" not in container and container["name"] not in _names(ours, field):
                found = f"a new container {container['name']} without an image in spec.{field}"
                known = "; ".join(f"{one}: {', '.join(_names(ours, one)) or 'none'}" for one in _CONTAINERS)
                yield _problem(
                    "patch-malformed", number, patch, found, "an image", f"add one, or correct the name ({known})"
                )


def _names(pod: Mapping[str, Any], field: str) -> list[str]:
    return [container["name"] for container in pod["spec"].get(field, ())]


def _problem(code: str, number: int, patch: Patch, found: str, wanted: str, hint: str) -> Problem:
    return Problem(code, f"kubernetes.patches[{number}]", printable(found), wanted, hint, patch.line)


def _lines(value: Any) -> list[str]:
    """A value as lines of YAML, in the layout of the templates."""
    if not _is_block(value):
        return [yaml_text(value) if isinstance(value, str) else json_text(value)]
    lines = []
    if isinstance(value, list):
        for first, *rest in map(_lines, value):
            lines += [f"- {first}", *(f"  {line}" for line in rest)]
        return lines
    for name, inner in value.items():
        if _is_block(inner):
            lines += [f"{yaml_text(name)}:", *(f"  {line}" for line in _lines(inner))]
        else:
            lines.append(f"{yaml_text(name)}: {_lines(inner)[0]}")
    return lines


def _is_block(value: Any) -> bool:
    return isinstance(value, dict | list) and bool(value)
