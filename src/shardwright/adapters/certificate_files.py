"""`certificates_of`: reads the certificates of a spec from local files, and checks them before any server is contacted.

If the spec names no CA, shardwright makes a CA for the cluster and certificates for its hosts. They are in a directory
beside cluster.yml, which git ignores. A new certificate is made if there is none, or if the old one expires soon or has
the wrong address. A lock protects the directory, because front ends may do this from several processes at once.

A CI runner may lose the directory after each job. So there, a new CA needs a consent, and certificates are derived from
the CA's key: each job gets the same ones.

Other checkouts issue certificates of the same CA, so those in the directory are only for hosts that have no valid one.
The exception is a file that the user has deleted, to replace the host's certificate. A fresh clone lacks the file, too:
`ISSUED` tells the two apart.

If a part of the CA is in ansible-vault, the keys that it issues are as secret. Then they are derived, too, and the
directory gets only those that clients need.
"""

from __future__ import annotations

import atexit
import fcntl
import hashlib
import os
import shutil
import stat
import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property
from pathlib import Path

from shardwright.adapters.run_metadata import in_ci
from shardwright.adapters.tls_stream import handshake_fault
from shardwright.engines import Role
from shardwright.errors import Problem, SpecError
from shardwright.model.certificates import PODS, Certificates, Leaf
from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.input_limits import PEM_BYTES
from shardwright.model.plan import Hazard
from shardwright.model.secret import Secret
from shardwright.server.certificates import (
    Fault,
    current_time,
    derived_leaf,
    encrypt_key,
    faults,
    has_both_usages,
    has_name,
    is_encrypted,
    keeps,
    may_stay,
    new_ca,
    new_leaf,
    open_ca,
    public_part,
    read_leaf,
    server_name,
    trusts,
)
from shardwright.spec.checks.kubernetes import service_domain
from shardwright.spec.checks.security import UNREAD
from shardwright.spec.local_files.file_access import may_exist
from shardwright.spec.local_files.regular_files import VAULT_HEADER, encoding_of, read_regular, vault_content
from shardwright.spec.local_files.vaulted_files import VAULT_HINT
from shardwright.spec.model import ClusterSpec, HostSpec, KubernetesSpec
from shardwright.spec.model.tls import CLIENT, AuthClients, Tls, is_variable
from shardwright.whole_files import exists, write_whole

LOOPBACK = ("127.0.0.1", "localhost")
SECRET_FIELDS = ("tls.crt", "tls.key", "ca.crt")
"""The fields of a Secret with a certificate, as cert-manager writes them."""
NEW_CA = ".new-ca"
"""A copy of a new CA's certificate. It stays until a deploy has told the user to keep a copy of the key."""
ISSUED = ".issued"
"""The file with a line for each host whose certificate has been in the directory. Releases up to 0.7.0 wrote none."""
REPLACES = "# The next deploy replaces the certificate of the servers with this one.\n"
"""The first line of a certificate that follows a deleted one, until a deploy has proved that the servers have it."""
WAITING = ".waiting"
"""The folder for the certificates of a deployment, as long as the directory has only those of another one."""


def certificates_of(
    spec: ClusterSpec, allowed: Collection[str] = (), *, makes_ca: bool = True, renews: bool = True
) -> Certificates | None:
    """Return what the cluster needs for TLS; None if it does not use TLS.

    Args:
        spec: the cluster.
        allowed: names of allowed hazards.
        makes_ca: whether a missing CA is made. If not, one that ends with this process stands in for it. A run that
            gives certificates to servers must never get that one.
        renews: see `Certificates`.

    Raises:
        PlanError: see `require_ca_consent`.
        SpecError: certificates can't be read, can't be written here, or would not work. Lists every problem.
    """
    if spec.tls is None:
        return None
    if spec.tls.ca:
        return _given(spec, spec.tls)
    if makes_ca:
        require_ca_consent(spec, allowed)
    elif _lacks_ca(spec.tls):
        return _stand_in(spec, spec.tls)
    elif _lacks_password_to_issue(spec.tls):
        directory = Path(spec.tls.own)
        with _locked(directory):
            trusted, _ = _trusted(spec.tls, _own_text(spec.tls, directory / "ca.crt"))
        return replace(_stand_in(spec, spec.tls), ca=trusted)
    return replace(_made(spec, spec.tls), renews=renews)


def require_ca_consent(spec: ClusterSpec, allowed: Collection[str]) -> None:
    """Refuse a deploy that would make a CA in CI, where its key is usually lost after the job. Writes nothing.

    Raises:
        PlanError: ``hazard-not-allowed``, unless `allowed` has ``makes-ca-in-ci``.
    """
    if spec.tls is None or not _lacks_ca(spec.tls) or not in_ci():
        return
    text = (
        f"CI is set, and {os.path.relpath(spec.tls.own)} has no CA. If the job's files are deleted, so is the key of a "
        "new CA, and no later deploy can reach the servers"
    )
    if refusal := missing_consent((Hazard(HazardKind.MAKES_CA_IN_CI, spec.name, text),), allowed, "making a CA"):
        refusal.hint = (
            "run the first deploy on your own machine, and give the job that CA:  shardwright explain ci  "
            "Only if the job keeps its files: --data allow=makes-ca-in-ci"
        )
        raise refusal


def _lacks_ca(tls: Tls) -> bool:
    """Whether the cluster needs a CA of its own, and no part of one is there."""
    if tls.ca or tls.secret:
        return False
    parts = (Path(tls.own, "ca.crt"), Path(tls.own, "ca.key"), tls.ca_key)
    return not is_variable(tls.ca_key) and not any(may_exist(part) for part in parts if part)


def _lacks_password_to_issue(tls: Tls) -> bool:
    """Whether this is a fresh clone, and the command reads no passwords. Such a command only shows certificates."""
    is_fresh = may_exist(Path(tls.own, "ca.crt")) and not may_exist(Path(tls.own, f"{CLIENT}.pem"))
    return is_fresh and tls.ca_password == Secret(UNREAD)


def _stand_in(spec: ClusterSpec, tls: Tls) -> Certificates:
    """Return certificates like those that a deploy would make, from a temporary directory."""
    directory = tempfile.mkdtemp(prefix="shardwright-tls-")
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    texts = {}
    for path in (*Path(tls.own).glob("*.pem"), *Path(tls.own).glob("previous.crt")):  # during a change of the CA
        copy = Path(directory, path.name)
        with suppress(OSError):
            shutil.copy(path, copy)
        if str(path) in tls.texts:
            texts[str(copy)] = tls.texts[str(path)]
    certificates = _made(spec, replace(tls, own=directory, ca_key="", ca_password=None, texts=texts))
    return replace(certificates, ca_file=str(Path(tls.own, Path(certificates.ca_file).name)), ca_key="")


def _given(spec: ClusterSpec, tls: Tls) -> Certificates:
    problems: list[Problem] = []
    saved_ca = _read(tls, tls.ca, "tls.ca", problems)
    ca = public_part(saved_ca)
    hosts = {host.name: _given_leaf(spec, tls, host, ca, problems) for host in spec.hosts}
    if problems:
        raise SpecError(dict.fromkeys(problems))
    for_clients = all(has_both_usages(leaf.certificate) for leaf in hosts.values())
    behind_nat = [host for host in spec.hosts if host.announce]
    return Certificates(
        ca,
        tls.ca,
        hosts,
        hosts[spec.hosts[0].name] if for_clients else None,
        saved_ca=saved_ca,
        hostnames={host.name: host.hostname for host in spec.hosts if host.hostname},
        dns_only=frozenset(h.name for h in spec.hosts if not has_name(hosts[h.name].certificate, h.announced)),
        public_only=frozenset(h.name for h in behind_nat if not has_name(hosts[h.name].certificate, h.address)),
        mutual=spec.needs_client_usage,
    )


def _given_leaf(spec: ClusterSpec, tls: Tls, host: HostSpec, ca: str, problems: list[Problem]) -> Leaf:
    """Return the certificate of a host that the spec names. Adds its faults to `problems`."""
    known = len(problems)
    cert, key = (text.replace("{host}", host.name) for text in (tls.cert, tls.key))
    leaf = read_leaf(_read(tls, cert, "tls.cert", problems), _read(tls, key, "tls.key", problems, secret=True))
    if not any(problem.path == "tls.ca" for problem in problems) and len(problems) == known:
        now, mutual, names = current_time(), spec.needs_client_usage, _known_as(host, tls)
        if spec.allows_dns_certificates and host.hostname:
            names = names[1:]
        found = tuple(dict.fromkeys(fault for name in names for fault in faults(ca, leaf, name, now, mutual=mutual)))
        if not found and (refused := handshake_fault(leaf, ca, names[0], mutual=mutual)):
            command = f"openssl x509 -in {'FILE' if cert in tls.texts else cert} -noout -text"
            found = (Fault("tls-handshake", refused, "one that OpenSSL accepts", command),)
        for one in found:
            field, path = ("tls.key", key) if one.of_key else ("tls.cert", cert)
            words = f"{_label(path)} (host {host.name}): {one.found}"
            problems.append(Problem(one.code, field, words, one.wanted, _hint(spec, host, one)))
    return leaf


def _hint(spec: ClusterSpec, host: HostSpec, fault: Fault) -> str:
    """Return the hint of a fault. If a certificate lacks the host's address, say what works without it."""
    if fault.missing_ip != host.announced:
        return fault.hint
    if spec.sentinel is not None:
        return f"{fault.hint}; Sentinels send clients to addresses, so a hostname is not enough"
    if not spec.mode.sharded:
        return fault.hint
    return (
        f"{fault.hint}; or give each host a hostname, and write  cluster-preferred-endpoint-type: hostname  in settings"
    )


def _known_as(host: HostSpec, tls: Tls) -> tuple[str, ...]:
    """Return the names that servers and clients look for in the certificate of a host, its address first."""
    return tuple(name for name in (host.announced, host.hostname, tls.peer_name) if name)


def _further_addresses(spec: ClusterSpec) -> list[str]:
    """Return the addresses of `bind`, except those of hosts: no host may pass for another."""
    taken = {*LOOPBACK, *(address for host in spec.hosts for address in host.addresses)}
    return [address for address in spec.listeners.destinations if address not in taken]


def _other_names(host: HostSpec) -> tuple[str, ...]:
    """Return what clients may also call a host: its private address, and its DNS names."""
    return (*host.addresses[1:], *(name.removesuffix(".") for name, _ in host.dns_names))


def read_pem(path: Path) -> tuple[str, int]:
    """Return the text of a PEM file in UTF-8 or UTF-16, and its permission bits.

    Raises:
        OSError: see `read_regular`.
    """
    raw, mode = read_regular(path, PEM_BYTES)
    return raw.decode(encoding_of(raw), "replace"), mode


def _label(path: str) -> str:
    """Return what messages call a file, or a variable in its place."""
    return "the text in the spec" if is_variable(path) else path


def _vault_problem(path: str, field: str) -> Problem:
    found = f"{_label(path)} is encrypted with ansible-vault, and this run can't decrypt it"
    if is_variable(path):
        return Problem("tls-file", field, found, "PEM text", "tag the variable's value as  !vault")
    return Problem("tls-file", field, found, "a PEM file that can be read", VAULT_HINT)


def _own_text(tls: Tls, path: Path) -> str:
    """Return the text of a file of shardwright's CA.

    Raises:
        OSError: it can't be read.
        SpecError: ``tls-file``: it is in a vault that this run can't open.
    """
    text = tls.texts[str(path)].reveal() if str(path) in tls.texts else read_pem(path)[0].removeprefix("\ufeff")
    if text.startswith(VAULT_HEADER):
        raise SpecError([_vault_problem(str(path), "tls")])
    return text.replace("\r\n", "\n")


def _read(tls: Tls, path: str, field: str, problems: list[Problem], *, secret: bool = False) -> str:
    """Return the text of a file; empty if it can't be read. Adds what is wrong with the file to `problems`."""
    try:
        text, mode = (tls.texts[path].reveal(), 0) if path in tls.texts else read_pem(Path(path))
    except OSError as error:
        problems.append(Problem("tls-file", field, f"{path}: {error.strerror}", "a PEM file that can be read", ""))
        return ""
    if text.startswith(VAULT_HEADER):
        problems.append(_vault_problem(path, field))
        return ""
    if secret and mode & 0o077:
        wanted = "a file that only its owner can read"
        problems.append(Problem("tls-key-mode", field, f"{path} has mode {mode:04o}", wanted, f"chmod 600 {path}"))
    return text


def _made(spec: ClusterSpec, tls: Tls) -> Certificates:
    """Return the cluster's own CA, and a certificate for each host. Makes those that are missing."""
    directory, now = Path(tls.own), current_time()
    further = _further_addresses(spec)
    names = {h.name: (*_known_as(h, tls), *_other_names(h), h.name, *LOOPBACK, *further) for h in spec.hosts}
    if spec.kubernetes is not None:
        names = {PODS: _service_names(spec.name, spec.kubernetes)}
    hosts, keepable = {}, {}
    with _locked(directory):
        ca = _OwnCa(directory / "ca.crt", Path(tls.ca_key or directory / "ca.key"), tls)
        trusted, cert = _trusted(tls, ca.prepare(spec.name))
        # The files of another deployment must outlast a preview or a refusal, or the next deploy would not ask.
        others = _other_servers(tls, spec, trusted)
        folder = directory / WAITING if others else directory
        folder.mkdir(mode=0o700, exist_ok=True)
        record = directory / ISSUED
        issued = set(record.read_text("utf-8", "replace").splitlines()) if exists(record) else set(names)
        for name, known in names.items():
            path = folder / f"{name}.pem"
            is_deleted = name in issued and not exists(directory / path.name) and not ca.derives
            hosts[name] = _leaf(path, ca, trusted, known, now, replaces=is_deleted)
            if ca.derives or REPLACES not in path.read_text("utf-8-sig"):
                keepable[name] = known
        if not exists(record) or not issued.issuperset(names):
            write_whole(record, "".join(f"{name}\n" for name in sorted({*issued, *names})), 0o600)
        client = directory / f"{CLIENT}.pem"
        leaf = _leaf(client, ca, trusted, (CLIENT,), now, for_clients=tls.auth_clients is AuthClients.YES)
        for user in spec.security.others if tls.certificate_users else ():
            if user.role in (Role.APP, Role.READONLY):
                _leaf(directory / f"user_{user.name}.pem", ca, trusted, (user.name,), now, for_clients=True)
    domain = service_domain(spec.kubernetes.namespace) if spec.kubernetes is not None else ""
    login = leaf if tls.texts else (str(client), str(client))
    return Certificates(
        trusted, str(cert), hosts, login, str(ca.key), domain, keepable=keepable, read_at=now, others=others
    )


def _other_servers(tls: Tls, spec: ClusterSpec, trusted: str) -> tuple[str, ...]:
    """Return the servers that have a certificate of these CAs in the directory; empty if any is of this spec."""
    addresses = {address for host in spec.hosts for address in (host.announced, *host.addresses)}
    others = []
    for path in sorted(file for file in Path(tls.own).iterdir() if file.match("*.pem")):  # `glob` hides errors
        certificate = public_part(_own_text(tls, path))
        name = server_name(certificate)
        if not name or not trusts(trusted, certificate):
            continue
        if name in addresses:
            return ()
        if spec.kubernetes is not None and has_name(certificate, f"{spec.name}.{spec.kubernetes.namespace}"):
            return ()
        others.append(f"the pods of {name} elsewhere" if path.stem == PODS else name)
    return tuple(others)


def note_deployed(tls: Tls, certificates: Certificates) -> None:
    """After a deploy has proved the certificates of all servers, keep those of the directory as ordinary files.

    Raises:
        SpecError: ``tls-directory``.
    """
    directory = Path(tls.own)
    with _locked(directory):
        for name, leaf in certificates.hosts.items():
            if certificates.others or name not in certificates.keepable:
                _keep(tls, directory / f"{name}.pem", leaf)
                (directory / WAITING / f"{name}.pem").unlink(missing_ok=True)


def with_deployed_certificate(certificates: Certificates, secret: Mapping[str, bytes]) -> Certificates:
    """Return the certificates of pods, with that of their Secret if it may stay. `secret` has its fields."""
    certificate, key = (secret.get(name, b"").decode("utf-8", "replace") for name in ("tls.crt", "tls.key"))
    leaf = Leaf(certificate, Secret(key))
    if not keeps(certificates, PODS, certificate):
        return certificates
    if faults(certificates.ca, leaf, LOOPBACK[0], certificates.read_at):  # it may lack its key
        return certificates
    return replace(certificates, hosts={PODS: leaf})


def _service_names(cluster: str, kubernetes: KubernetesSpec) -> tuple[str, ...]:
    """The names under which clients reach the Services of pods. The wildcards also cover pods that are added later."""
    namespace, domain = kubernetes.namespace, service_domain(kubernetes.namespace)
    domains = (domain, f"{domain}.{kubernetes.cluster_domain}")
    ours = (cluster, f"{cluster}.{namespace}", *(f"{name}.{one}" for one in domains for name in (cluster, "*")))
    return (*ours, *LOOPBACK, *(kubernetes.expose.hosts if kubernetes.expose else ()))


def certificates_of_stored_ca(spec: ClusterSpec, ca: Leaf, secret: str) -> Certificates:
    """Return certificates of the CA in the Secret `secret`. They are derived, so every machine gets the same ones.

    The CA's certificate and the client's are kept beside cluster.yml, but not the CA's key.

    Raises:
        SpecError: ``tls-secret``: the CA can't issue certificates.
    """
    assert spec.tls is not None
    assert spec.kubernetes is not None
    try:
        issuer = open_ca(ca.certificate, ca.key, spec.tls.ca_password)
    except ValueError as error:
        hint = "put ca.crt and ca.key of the cluster's CA into it; for an encrypted key, set tls.ca_password"
        raise SpecError([Problem("tls-secret", "tls", f"{secret}: {error}", "a CA and its key", hint)]) from None
    now, directory = current_time(), _directory_for_copies(spec.tls.own)
    leaf = derived_leaf(issuer, _service_names(spec.name, spec.kubernetes), now)
    trusted, client = directory / "secret.crt", directory / f"{CLIENT}.pem"
    with _locked(directory):
        write_whole(trusted, ca.certificate, 0o644)
        write_whole(client, derived_leaf(issuer, (CLIENT,), now).pem, 0o600)
    domain = service_domain(spec.kubernetes.namespace)
    return Certificates(ca.certificate, str(trusted), {PODS: leaf}, (str(client), str(client)), domain=domain)


def certificates_in_secret(spec: ClusterSpec, secret: Mapping[str, str], pods: Iterable[str]) -> Certificates:
    """Return the certificates in a Secret. Keeps a copy beside cluster.yml, for connections from this machine.

    Args:
        spec: the cluster.
        secret: the Secret's fields ``tls.crt``, ``tls.key`` and ``ca.crt``, as text.
        pods: names of the cluster's pods.

    Raises:
        SpecError: ``tls-secret`` if a field is missing; or the certificate would not work. Lists every problem.
    """
    assert spec.tls is not None
    assert spec.kubernetes is not None
    if lacking := [name for name in SECRET_FIELDS if not secret.get(name)]:
        hint = f"see  kubectl -n {spec.kubernetes.namespace} describe secret {spec.tls.secret}"
        found = f"{spec.tls.secret} has no {' and no '.join(lacking)}"
        raise SpecError([Problem("tls-secret", "tls.secret", found, ", ".join(SECRET_FIELDS), hint)])
    certificate, key, ca = (secret[name] for name in SECRET_FIELDS)
    leaf, now, domain = Leaf(certificate, Secret(key)), current_time(), service_domain(spec.kubernetes.namespace)
    names, mutual = [f"{name}.{domain}" for name in (spec.name, *pods)], spec.needs_client_usage
    bad = dict.fromkeys(fault for name in names for fault in faults(ca, leaf, name, now, mutual=mutual))
    if bad:
        raise SpecError([Problem(f.code, "tls.secret", f"{spec.tls.secret}: {f.found}", f.wanted, f.hint) for f in bad])
    directory = _directory_for_copies(spec.tls.own)
    trusted, client = directory / "secret.crt", directory / "secret.pem"
    with _locked(directory):
        write_whole(trusted, ca, 0o644)
        write_whole(client, leaf.pem, 0o600)
    files = (str(client), str(client)) if has_both_usages(certificate) else None
    return Certificates(ca, str(trusted), {PODS: leaf}, files, domain=domain, mutual=mutual)


def _directory_for_copies(own: str) -> Path:
    """Where the copies of a Secret go: `own`, or a private temporary directory if that is read-only, as in a pod."""
    directory = Path(own)
    if os.access(directory if directory.exists() else directory.parent, os.W_OK):
        return directory
    place = hashlib.sha256(os.fsencode(directory.absolute())).hexdigest()[:12]
    private = Path(tempfile.gettempdir(), f"shardwright-tls-{os.geteuid()}-{place}")
    with suppress(OSError):
        private.mkdir(mode=0o700, exist_ok=True)
        found = private.lstat()
        if stat.S_ISDIR(found.st_mode) and found.st_uid == os.geteuid() and not found.st_mode & 0o077:
            return private
    return directory


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    """Create the directory if it is missing, and keep other processes out of it.

    Raises:
        SpecError: ``tls-directory``: it can't be read or written.
    """
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        ignored = directory / ".gitignore"
        if not exists(ignored):
            ignored.write_text("# Keys: never into a repository.\n*\n", "utf-8")
        if not exists(directory / ".lock"):  # no run has been here, so nobody has deleted a certificate
            (directory / ISSUED).touch(0o600)
        with (directory / ".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield
    except OSError as error:
        found = f"{error.filename or directory}: {error.strerror}"
        hint = "make it writable for the user who runs it; or, on hosts, set tls.ca, tls.cert and tls.key"
        raise SpecError([Problem("tls-directory", "tls", found, "a directory for certificates", hint)]) from error


@dataclass(frozen=True)
class _OwnCa:
    """The files of the CA that shardwright makes. Only `issuer` needs the key, so you can keep that offline."""

    certificate: Path
    key: Path
    tls: Tls

    @property
    def password(self) -> Secret | None:
        """What encrypts the key."""
        return self.tls.ca_password

    @property
    def derives(self) -> bool:
        """Whether the next run may lack the keys that this one issues, so that it must get the same ones again."""
        return in_ci() or bool(self.tls.texts)

    @property
    def has_key(self) -> bool:
        """Whether there is a key, in a file or in a variable."""
        return str(self.key) in self.tls.texts or exists(self.key)

    def prepare(self, cluster: str) -> str:
        """Make the CA if there is none, and check that its key is protected as asked. Returns its certificate."""
        usual = self.certificate.with_suffix(".key")
        if exists(usual) and usual != self.key:
            hint = f"if the variable has the same key:  rm {usual}"
            if not is_variable(str(self.key)):
                hint = f"mv -i {usual} {self.key}"
            raise self._error(f"the key is still in {usual}", hint)
        if not exists(self.certificate):
            self._make(cluster)
        if self.password in (None, Secret(UNREAD)) or not self.has_key:
            return _own_text(self.tls, self.certificate)
        if not is_encrypted(self._text()):
            hint = f"openssl pkey -aes256 -in {self.key} -out {self.key}.new && mv {self.key}.new {self.key}"
            raise self._error("a key that is not encrypted", hint)
        return self.issuer.certificate  # detect a wrong password now, not at the next renewal

    def _make(self, cluster: str) -> None:
        """Write both files. Continues where a killed run stopped, and never replaces a key."""
        pending = self.certificate.with_suffix(".pending")
        if not self.has_key:
            self._require_password()
            made = new_ca(cluster, current_time())
            key = made.key if self.password is None else encrypt_key(made.key, self.password)
            write_whole(pending, made.certificate, 0o644)
            write_whole(self.key, key.reveal(), 0o600)
        elif not exists(pending):
            hint = "copy that file from where the CA was made; or delete the key to get a new CA"
            raise self._error(f"a key without {self.certificate}", hint)
        write_whole(self.certificate.with_name(NEW_CA), pending.read_text("utf-8"), 0o600)
        pending.replace(self.certificate)

    @property
    def at_hand(self) -> bool:
        """Whether this run has the key. If not, valid certificates stay, and `verify` warns before they expire."""
        return self.has_key and self.password != Secret(UNREAD)

    @cached_property
    def issuer(self) -> Leaf:
        """The certificate and the decrypted key."""
        self._require_password()
        hint = "put the key there, or correct tls.ca_key and tls.ca_password; if it is lost:  shardwright explain incidents"
        if not self.has_key:
            raise self._error("no such file", hint)
        try:
            return open_ca(_own_text(self.tls, self.certificate), Secret(self._text()), self.password)
        except ValueError as error:
            raise self._error(str(error), hint) from None

    def _text(self) -> str:
        return _own_text(self.tls, self.key)

    def _require_password(self) -> None:
        if self.password == Secret(UNREAD):
            raise self._error("this command does not read tls.ca_password", "deploy first")

    def _error(self, found: str, hint: str) -> SpecError:
        wanted = "the CA's key, as cluster.yml describes it"
        return SpecError([Problem("tls-ca-key", "tls.ca_key", f"{_label(str(self.key))}: {found}", wanted, hint)])


def _trusted(tls: Tls, ca: str) -> tuple[str, Path]:
    """Return the CAs that servers and clients trust, and the file with them: the CA, and the previous one if it is
    kept."""
    directory = Path(tls.own)
    previous, both = directory / "previous.crt", directory / "both.crt"
    if not exists(previous):
        both.unlink(missing_ok=True)
        return ca, directory / "ca.crt"
    trusted = f"{ca.rstrip()}\n{_own_text(tls, previous)}"
    write_whole(both, trusted, 0o644)
    return trusted, both


def _leaf(
    path: Path,
    ca: _OwnCa,
    trusted: str,
    names: tuple[str, ...],
    now: datetime,
    *,
    replaces: bool = False,
    for_clients: bool = False,
) -> Leaf:
    """Return the certificate in the file, or a new one if that has a fault or expires soon. See `REPLACES`."""
    text = _own_text(ca.tls, path) if exists(path) else ""
    kept = _split(text.removeprefix(REPLACES))
    if kept is not None and any(faults(trusted, kept, one, now) for one in names):
        kept = None
    if kept is not None and (may_stay(trusted, kept.certificate, names, now) or not ca.at_hand):
        return kept
    issue = derived_leaf if ca.derives else new_leaf
    made = issue(ca.issuer, names, now)
    note = REPLACES if replaces or text.startswith(REPLACES) else ""
    _keep(ca.tls, path, made, note, for_clients=for_clients)
    return made


def _keep(tls: Tls, path: Path, leaf: Leaf, note: str = "", *, for_clients: bool = False) -> None:
    """Write a certificate to its file. With a CA in the vault, the file has the key only if clients read it there."""
    if vault_content(path):
        return  # git tracks it, and would commit a plain key
    if not tls.texts or for_clients:
        write_whole(path, note + leaf.pem, 0o600)
    elif path.stem != CLIENT:
        write_whole(path, leaf.certificate, 0o600)  # for `_other_servers`


def _split(pem: str) -> Leaf | None:
    """Split a file into certificate and key; None if it is cut short."""
    certificate, begin, key = pem.partition("-----BEGIN PRIVATE KEY-----")
    return Leaf(certificate, Secret(begin + key)) if begin and certificate.strip() else None
