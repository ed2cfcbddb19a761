"""Checks the section `tls` and converts it. `adapters.certificate_files` checks the certificates themselves."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from pathlib import Path

from shardwright.model.input_limits import PEM_BYTES
from shardwright.model.secret import Secret
from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.hosts import ports_of
from shardwright.spec.checks.security import is_given, local_path, read_password
from shardwright.spec.local_files.file_access import may_exist
from shardwright.spec.local_files.regular_files import read_regular, vault_content
from shardwright.spec.model.tls import CLIENT, AuthClients, Tls, is_variable
from shardwright.spec.schema.document import KubernetesSection
from shardwright.spec.schema.security import TlsSection
from shardwright.spec.text import mappings

OWN = "tls"
"""Directory of the CA that shardwright makes for a cluster, next to `cluster.yml`."""
GIVEN = ("ca", "cert", "key")
HOSTS_ONLY = {
    **dict.fromkeys(GIVEN, "write  secret: NAME  for your own certificate"),
    **dict.fromkeys(("port_offset", "plain"), "clients connect with TLS only"),
    "certificate_users": "remove it: clients of pods log in with passwords",
    "peer_name": "remove it: a NetworkPolicy keeps others off the cluster bus",
}
"""Fields that pods do not have, each with a hint."""
_STOP_FIRST = (
    ". If servers run without TLS, you must also stop them:  shardwright explain tls: Stop a cluster to change its TLS"
)


def check(draft: Draft) -> None:
    """Adds every problem with TLS to `draft`."""
    section = draft.get("tls", TlsSection)
    if section is None:
        return
    _check_options(draft, section)
    if draft.on_kubernetes:
        _check_pods(draft, section)
        return
    if section.secret:
        hint = "write ca, cert and key: paths of files beside cluster.yml"
        draft.refuse("platform-unlike", ("tls", "secret"), "platform: hosts", "platform: kubernetes", hint, key=True)
    if draft.given("haproxy") and section.certificate_users:
        hint = "remove one of them: servers would see the certificate of haproxy, and not that of its client"
        draft.refuse("tls-options", ("tls", "certificate_users"), "certificate_users and haproxy", "one of them", hint)
    if draft.with_sentinels and (section.port_offset or section.plain):
        hint = f"remove port_offset and plain: Sentinels know each server by one port{_STOP_FIRST}"
        draft.refuse("not-with-sentinels", ("tls",), "a second port", "one port with mode: sentinel", hint)
    elif draft.standalone and (section.port_offset or section.plain):
        hint = f"remove port_offset and plain: only the nodes of a cluster can have two ports{_STOP_FIRST}"
        draft.refuse("not-standalone", ("tls",), "a second port", "one port with mode: standalone", hint)
    elif section.plain and not section.port_offset:
        hint = "write  port_offset: 100  beside it: a server with port 7000 then has port 7100 for TLS"
        draft.refuse("tls-ports", ("tls", "plain"), "one port for both", "a port_offset of at least 1", hint)
    _check_ports(draft, section.port_offset)
    lacking = [name for name in GIVEN if not getattr(section, name)]
    if lacking and len(lacking) < len(GIVEN):
        hint = "name all three; or none of them, and a CA is made for this cluster"
        draft.refuse("tls-incomplete", ("tls",), f"no {' and no '.join(lacking)}", "ca, cert and key", hint)
    elif not lacking and "{host}" not in section.cert + section.key and len(draft.hosts) > 1:
        hint = "right if its subjectAltName has the addresses of all hosts; else write {host} into cert and key"
        draft.warn("tls-shared-key", ("tls", "key"), "one key for all hosts", "a key for each host", hint)


def passwords(draft: Draft, env: Mapping[str, str] | None) -> dict[str, Secret]:
    """Reads the password of the CA's key, if there is one; returns it by field. See `security.check`."""
    section = draft.get("tls", TlsSection)
    found = read_password(draft, section.ca_password, ("tls", "ca_password"), env) if section is not None else None
    return {} if found is None else {"ca_password": found}


def _check_options(draft: Draft, section: TlsSection) -> None:
    """Rejects fields that would have no effect, or a dangerous one."""
    if (section.ca or section.secret) and (section.ca_key or is_given(section.ca_password)):
        hint = "remove ca_key and ca_password: shardwright does not need the key of your CA"
        draft.refuse("tls-options", ("tls",), "your own certificates and a CA's key", "one of them", hint)
    elif section.ca_key and not is_given(section.ca_password) and _may_be_committed(draft, section.ca_key):
        hint = "add ca_password, or write an absolute path outside of the project: git could commit the key"
        draft.refuse("tls-options", ("tls", "ca_key"), "an unencrypted key in the project", "a protected one", hint)
    at = ("tls", "certificate_users")
    if section.certificate_users and section.auth_clients == AuthClients.NO:
        draft.refuse("tls-options", at, "auth_clients: no", "yes or optional", "remove auth_clients")
    if section.certificate_users and not section.ca and CLIENT in (draft.sections.get("users") or {}):
        hint = f"rename the user: everyone with {OWN}/{CLIENT}.pem could log in as it"
        draft.refuse("tls-options", at, f"a user named {CLIENT}", "another name", hint)


def _may_be_committed(draft: Draft, key: str) -> bool:
    """Whether this path is in the project, and ansible-vault does not protect it."""
    return not (key.startswith(("/", "~")) or is_variable(key) or vault_content(local_path(draft, key)))


def _check_pods(draft: Draft, section: TlsSection) -> None:
    """Rejects what only hosts have. The namespace is part of the names in the certificate."""
    for name, hint in HOSTS_ONLY.items():
        if getattr(section, name):
            wanted = "none with platform: kubernetes"
            draft.refuse("not-on-kubernetes", ("tls", name), name, wanted, hint, key=True)
    kubernetes = draft.get("kubernetes", KubernetesSection)
    if kubernetes is not None and kubernetes.adopt:
        hint = "take over the cluster without tls; then stop it, and deploy with tls"
        draft.refuse("not-yet", ("tls",), "tls and kubernetes.adopt", "one of them, in this version", hint, key=True)
    if kubernetes is not None and not kubernetes.namespace:
        hint = "add  namespace: default;  certificates name the Services with their namespace"
        draft.refuse("field-missing", ("kubernetes", "namespace"), "nothing", "the namespace of the pods", hint)


def _check_ports(draft: Draft, offset: int) -> None:
    """Checks that each TLS port is in range and not used otherwise on its host. Reports only the first problem."""
    at = ("tls", "port_offset")
    for _, host in draft.hosts if offset else ():
        ports, bus = ports_of(draft, host), draft.number("bus_offset") or 0
        others = dict.fromkeys(ports, "client port") | {port + bus: "bus port" for port in ports}
        for port in ports:
            taken, found = port + offset, f"port {port} + port_offset {offset} = {port + offset} on {host.name}"
            if taken > 65_535:
                draft.refuse("tls-port-out-of-range", at, found, "at most 65535", "use a lower one")
                return
            if taken in others:
                wanted = f"a port of its own; that is a {others[taken]}"
                draft.refuse("tls-port-taken", at, found, wanted, "use another one, such as 100")
                return


def _own_directory(draft: Draft, file_name: str) -> Path:
    """``tls`` for cluster.yml, ``tls-cache`` for cache.yml and for a mapping with ``name: cache``.

    A cluster whose CA is already in ``tls`` keeps it, so that a renamed file does not lock its servers out.
    """
    cluster, shared = draft.sections["name"], draft.directory / OWN
    if file_name == "cluster.yml":
        return shared
    own = draft.directory / f"{OWN}-{cluster if file_name == mappings.NAME else Path(file_name).stem}"
    return shared if not may_exist(own) and _is_ca_of(shared / "ca.crt", cluster) else own


def _is_ca_of(path: Path, cluster: str) -> bool:
    """Whether shardwright made this CA for the cluster. The cluster's name is part of the CA's name."""
    try:
        lines = read_regular(path, PEM_BYTES)[0].splitlines()
        encoded = base64.b64decode(b"".join(line for line in lines if not line.startswith(b"-")))
    except OSError, ValueError:
        return False
    return f"shardwright {cluster[:40]} ".encode() in encoded


def section_of(draft: Draft, secrets: Mapping[str, Secret], file_name: str) -> Tls | None:
    """The section `tls` of the file `file_name` as a value; None without TLS."""
    section = draft.get("tls", TlsSection)
    if section is None:
        return None
    paths = (section.ca, section.cert, section.key, section.ca_key)
    ca, cert, key, ca_key = (text if not text or is_variable(text) else str(local_path(draft, text)) for text in paths)
    return Tls(
        str(_own_directory(draft, file_name)),
        ca,
        cert,
        key,
        AuthClients(section.auth_clients),
        section.port_offset,
        section.plain,
        section.secret,
        ca_key,
        secrets.get("ca_password"),
        section.certificate_users,
        section.peer_name,
    )
