"""Logs in with the official package `kubernetes`. No other module imports it.

Its loaders read kubeconfig files and service accounts. The subclasses here correct them where they differ from kubectl.
Their errors are never quoted, because they contain whole entries of the kubeconfig, with tokens and keys.
"""

from __future__ import annotations

import binascii
import os
import re
import ssl
import tempfile
import threading
import time
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

from kubernetes.config.config_exception import ConfigException
from kubernetes.config.incluster_config import SERVICE_TOKEN_FILENAME, InClusterConfigLoader
from kubernetes.config.kube_config import ConfigNode, FileOrData, KubeConfigLoader, KubeConfigMerger

from shardwright.errors import ObservationError
from shardwright.model.input_limits import CONFIGURATION_BYTES
from shardwright.model.secret import Secret
from shardwright.platforms.kubernetes.control.client import credential_plugin, oidc
from shardwright.platforms.kubernetes.control.client.credentials import Login, trusting
from shardwright.platforms.kubernetes.control.client.http_proxy import is_url, proxy_of
from shardwright.spec.local_files.file_access import ACCESS_HINT, denial
from shardwright.spec.local_files.regular_files import read_configuration, require_size

ACCOUNT = Path(SERVICE_TOKEN_FILENAME).parent
TOKEN_FILE_SECONDS = 60.0
"""After this time, a file with a token is read again, as client-go does. The kubelet replaces such files."""
_USUAL = "~/.kube/config"
_VIEW = "compare it with  kubectl config view"
_TYPES: Mapping[str, type] = {
    **dict.fromkeys(
        ("server", "proxy-url", "tls-server-name", "certificate-authority", "certificate-authority-data"), str
    ),
    **dict.fromkeys(("client-certificate", "client-certificate-data", "client-key", "client-key-data"), str),
    **dict.fromkeys(("token", "tokenFile", "username", "password", "as", "as-uid"), str),
    **dict.fromkeys(("exec", "auth-provider", "as-user-extra"), dict),
    "as-groups": list,
    "insecure-skip-tls-verify": bool,
}
_TYPE_NAMES = {str: "text", dict: "a mapping", list: "a list", bool: "true or false"}
_MALFORMED = (ConfigException, AttributeError, LookupError, TypeError, ValueError)
"""What the package raises for a kubeconfig of another shape."""
_loading = threading.Lock()
"""The package shares its temporary files between logins. And two plugins must not ask their questions at once."""


@dataclass
class _Settings:
    """What the package's loaders fill in. Its own class for that changes the logging of the whole process."""

    host: str = ""
    api_key: dict[str, str] = field(default_factory=dict, repr=False)
    ssl_ca_cert: str | None = None
    cert_file: str | None = None
    key_file: str | None = None
    verify_ssl: bool = True
    tls_server_name: str = ""
    proxy: str = field(default="", repr=False)


def load(kubeconfig: str, context: str, *, again: bool = False) -> Login:
    """See `kubeconfig.login`. With `again`, a plugin is run even if its last credentials have not expired."""
    usual = [path for path in os.environ.get("KUBECONFIG", "").split(os.pathsep) if path] or [_USUAL]
    paths = [Path(os.path.expanduser(path)).absolute() for path in ([kubeconfig] if kubeconfig else usual)]
    with _loading:
        files = _Files(paths)
        if files.paths:
            return _of_context(files, kubeconfig, context, again)
    if not kubeconfig and not context and (ACCOUNT / "token").is_file():
        return _of_pod()
    for path in paths:
        if reason := denial(path):
            raise ObservationError("kubeconfig-missing", f"the kubeconfig can't be read: {reason}", hint=ACCESS_HINT)
    places = ", ".join(f"{path} (it is empty)" if os.path.isfile(path) else str(path) for path in paths)
    hint = "set KUBECONFIG, or kubernetes.kubeconfig in cluster.yml"
    raise ObservationError("kubeconfig-missing", f"no kubeconfig at {places}", hint=hint)


def _of_pod() -> Login:
    settings: Any = _Settings()
    try:
        variables = {"KUBERNETES_SERVICE_PORT": "443", **os.environ}
        InClusterConfigLoader(ACCOUNT / "token", str(ACCOUNT / "ca.crt"), False, variables).load_and_set(settings)
        namespace, tls = (ACCOUNT / "namespace").read_text("utf-8").strip(), trusting(settings.ssl_ca_cert)
    except (ConfigException, OSError) as error:  # these have fixed texts
        hint = "mount the service account's token, ca.crt and namespace, and set KUBERNETES_SERVICE_HOST; or set KUBECONFIG"
        raise ObservationError("kubernetes-login", f"the service account in {ACCOUNT}: {error}", hint=hint) from None
    bearer = settings.api_key["BearerToken"].partition(" ")[2].strip()
    token = Secret(f"Bearer {bearer}", hidden=bearer)
    expires = time.time() + TOKEN_FILE_SECONDS
    return Login(
        settings.host,
        "of this pod",
        namespace,
        tls,
        token,
        source="its service account",
        expires=expires,
        renew=_of_pod,
    )


def _of_context(files: _Files, kubeconfig: str, context: str, again: bool) -> Login:
    name = context or files.current
    if name not in files.names("contexts"):
        missing = f"context {name!r}" if name else "current-context"
        known = ", ".join(files.names("contexts")) or "none"
        raise _invalid(
            files.paths[0], f"it has no {missing}; it has: {known}", "write one of them as kubernetes.context"
        )
    settings: Any = _Settings()
    # `ssl` reads keys only from files. The package would leave its files until the process ends, or for ever.
    with tempfile.TemporaryDirectory(prefix="shardwright-") as directory, _well_formed(files.paths[0], name):
        loader = _Loader(files, name, directory, again)
        loader.load_and_set(settings)
        server = _server(settings.host)
        return Login(
            server,
            name,
            str(loader.current_context["context"].get("namespace") or "default"),
            loader.tls(settings),
            loader.authorization(settings),
            settings.tls_server_name,
            proxy_of(server, settings.proxy),
            loader.impersonation(),
            loader.source,
            loader.expires,
            partial(load, kubeconfig, name, again=True),
        )


class _Files(KubeConfigMerger):
    """Kubeconfig files, merged as by kubectl: empty ones do not count, and the first ``current-context`` wins."""

    def __init__(self, paths: list[Path]) -> None:
        super().__init__("")
        for path in dict.fromkeys(str(path) for path in paths if os.path.isfile(path)):
            self._add(path)
        contexts = (self.config_files[path].get("current-context") for path in self.paths)
        self.current = str(next(filter(None, contexts), ""))

    def names(self, section: str) -> list[str]:
        """The names of all ``contexts``, ``clusters`` or ``users``."""
        return [entry["name"] for entry in self.config.value[section]]

    def _merge(self, section: str, entries: list[dict[str, Any]], path: str) -> None:
        """An entry may lack its name or its fields."""
        kind = section.removesuffix("s")
        whole = [{"name": str(entry.get("name", "")), kind: entry.get(kind) or {}} for entry in entries]
        super()._merge(section, whole, path)

    def _add(self, path: str) -> None:
        try:
            require_size(os.path.getsize(path), CONFIGURATION_BYTES)
            self.load_config(path)
        except OSError as error:
            raise _invalid(path, f"it can't be read: {error.strerror}", "look at its owner, mode and size") from None
        except Exception as error:  # also those of its YAML parser
            if isinstance(error, ConfigException) and str(error).endswith("file is empty"):
                return
            mark = getattr(error, "problem_mark", None)
            raise _invalid(
                path, f"line {mark.line + 1} is not YAML" if mark else "it is no kubeconfig", _VIEW
            ) from None
        self.paths.append(path)


class _Loader(KubeConfigLoader):
    """One context. It never goes on without credentials if the kubeconfig has some that fail.

    Attributes:
        source: see `Login`.
        expires: see `Login`.
    """

    _user: Any
    _cluster: Any

    def __init__(self, files: _Files, context: str, directory: str, again: bool) -> None:
        super().__init__(files.config, context, config_base_path=None, temp_file_path=directory)
        self._files, self._context, self._again = files, context, again
        self._cluster = self._without_blanks(self._cluster)
        self._name = str(self.current_context["context"].get("user") or "")
        self._user = self._without_blanks(self._user or ConfigNode("", {}, files.paths[0]))
        self.source = ""
        self.expires: float | None = None
        if not is_url(server := self._cluster.value.get("server", "")):
            why = f"its context {context} names no cluster with a server such as https://HOST:6443"
            raise _invalid(self._cluster.path, why, _VIEW)
        if self._name and self._name not in files.names("users") and server.startswith("https:"):
            raise _invalid(files.paths[0], f"its context {context} has user: {self._name}, but users does not", _VIEW)

    def _without_blanks(self, entry: Any) -> Any:
        """For kubectl, an empty field is no field."""
        fields = {name: value for name, value in entry.value.items() if value not in (None, "", [], {})}
        for name, value in fields.items():
            if not isinstance(value, wanted := _TYPES.get(name, object)):
                raise _invalid(entry.path, f"context {self._context}: {name} must be {_TYPE_NAMES[wanted]}", _VIEW)
        return ConfigNode("", fields, entry.path)

    def _has(self, name: str) -> bool:
        return name in self._user or f"{name}-data" in self._user

    def _load_authentication(self) -> None:
        """Choose the credentials in kubectl's order. A plugin only runs if there are no others."""
        methods = {
            "tokenFile": self._load_token_file,
            "token": self._load_user_token,
            "username": self._load_user_pass_token,
            "auth-provider": self._load_auth_provider_token,
            "client-certificate": lambda: True,
            "exec": self._load_from_exec_plugin,
        }
        for name, method in methods.items():
            if self._has(name) and method():
                self.source = f"{name} of user {self._name}"
                return
        if unusable := next((name for name in methods if self._has(name)), ""):
            raise self._refused(f"{unusable} gives no credentials")

    def _load_token_file(self) -> bool:
        file = Path(self._user.path).parent / self._user["tokenFile"]
        try:
            token = read_configuration(file).decode().strip()
        except (OSError, UnicodeDecodeError) as error:
            if "token" in self._user:
                return False
            raise self._refused(f"tokenFile {file} can't be read: {getattr(error, 'strerror', 'not text')}") from None
        if token:
            self.token, self.expires = f"Bearer {token}", time.time() + TOKEN_FILE_SECONDS
        return bool(token)

    def _load_auth_provider_token(self) -> bool:
        provider = self._user["auth-provider"]
        if (name := provider.safe_get("name")) != "oidc":
            if self._has("client-certificate"):
                return False
            plugin = {"gcp": "gke-gcloud-auth-plugin", "azure": "kubelogin"}.get(name, "your provider's plugin")
            raise self._refused(f"auth-provider {name} was removed from kubectl, too", f"log in with {plugin} (exec)")
        if not provider["config"].safe_get("id-token"):
            self._refresh_oidc(provider)
        if not self._load_oid_token(provider):
            raise self._refused("auth-provider: id-token is not a JWT")
        return True

    def _refresh_oidc(self, provider: Any) -> None:
        """The package's own has no time limit, and by default does not check the certificate of the issuer."""
        fields, path = provider["config"].value, self._user.path
        if fields.get("id-token") and not oidc.has_expired(fields["id-token"]):
            return  # the package asks 5 minutes early, which is the whole life of many tokens
        if not fields.get("refresh-token"):
            raise self._refused("auth-provider has no valid id-token, and no refresh-token", "log in again")
        if not os.access(path, os.W_OK):  # a refresh token may work only once, so its successor must not get lost
            raise self._refused(f"auth-provider needs a new id-token, but {path} is read-only", "make it writable")
        try:
            fields.update(oidc.new_tokens(fields))
            self._files.save_config(path)
        except OSError as error:
            raise self._refused(f"auth-provider got no new id-token: {error}") from None

    def _load_from_exec_plugin(self) -> bool:
        """The package's own has no time limit, and only logs a failure."""
        plugin = self._user["exec"].value
        cluster = self._cluster_for_plugin() if plugin.get("provideClusterInfo") else None
        try:
            found = credential_plugin.credentials(plugin, Path(self._user.path).parent, cluster, again=self._again)
        except credential_plugin.PluginFailure as failure:
            raise self._refused(f"exec: {failure}", failure.hint) from None
        if found.token:
            self.token = f"Bearer {found.token}"
        if found.certificate:
            for name, text in (("client-certificate-data", found.certificate), ("client-key-data", found.key)):
                self._user.value[name] = b64encode(text.encode()).decode()
        self.expires = found.expires
        return True

    def _cluster_for_plugin(self) -> dict[str, Any]:
        fields = self._cluster.value
        passed_on = ("server", "tls-server-name", "insecure-skip-tls-verify", "proxy-url", "disable-compression")
        cluster = {name: fields[name] for name in passed_on if name in fields}
        authority = FileOrData(self._cluster, "certificate-authority", file_base_path=Path(self._cluster.path).parent)
        with self._reading("certificate-authority"):
            if data := authority.as_data():
                cluster["certificate-authority-data"] = data
        for extension in fields.get("extensions", ()):
            if extension["name"] == "client.authentication.k8s.io/exec":
                cluster["config"] = extension["extension"]
        return cluster

    def _load_cluster_info(self) -> None:
        with self._reading("certificate-authority, client-certificate or client-key"):
            super()._load_cluster_info()

    def tls(self, settings: _Settings) -> ssl.SSLContext:
        """The TLS settings, from the files that `load_and_set` named."""
        with self._reading("certificate-authority"):
            tls = trusting(settings.ssl_ca_cert)
        if not settings.verify_ssl:
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        if settings.cert_file:
            if not settings.key_file:
                raise self._refused("client-certificate needs client-key")
            with self._reading("client-certificate or client-key"):
                tls.load_cert_chain(settings.cert_file, settings.key_file, password="")  # or OpenSSL would ask for one
        return tls

    def authorization(self, settings: _Settings) -> Secret | None:
        """The value of the HTTP header; None without a token."""
        value = settings.api_key.get("BearerToken", "").strip()
        if not value.isprintable():
            raise _invalid(
                self._user.path, f"{self.source} gives a token with a line break or control character", _VIEW
            )
        return Secret(value, hidden=value.rpartition(" ")[2]) if value else None

    def impersonation(self) -> tuple[tuple[str, str], ...]:
        """The HTTP headers that make the API server take us for another user. The package has none."""
        user = self._user.value
        headers = [(header, user[name]) for name, header in (("as", "User"), ("as-uid", "Uid")) if name in user]
        headers += [("Group", group) for group in user.get("as-groups", ())]
        for key, values in user.get("as-user-extra", {}).items():
            if not isinstance(values, list):
                raise _invalid(self._user.path, f"user {self._name}: as-user-extra must have lists", _VIEW)
            headers += [(f"Extra-{quote(key, safe='')}", value) for value in values]
        if headers and "as" not in user:
            raise _invalid(self._user.path, f"user {self._name}: as-uid, as-groups and as-user-extra need as", _VIEW)
        if not all(isinstance(value, str) and value.isprintable() for _, value in headers):
            why = f"user {self._name}: as, as-uid, as-groups and as-user-extra must have texts of one line"
            raise _invalid(self._user.path, why, _VIEW)
        return tuple((f"Impersonate-{name}", value) for name, value in headers)

    @contextmanager
    def _reading(self, fields: str) -> Iterator[None]:
        try:
            yield
        except (OSError, ValueError, ConfigException) as error:
            why = "it is not base64" if isinstance(error, binascii.Error) else str(error)
            if re.search("-----BEGIN|LS0tLS1CRUdJ", why):  # a key, plain or in base64, in the field for its path
                why = "it is not the path of a file"
            raise self._refused(f"{fields} can't be read: {why}") from None

    def _refused(self, why: str, hint: str = "") -> ObservationError:
        text = f"context {self._context}, user {self._name or '(none)'}: {why}"
        return ObservationError("kubernetes-login", text, hint=hint or "see whether  kubectl get pods  works")


@contextmanager
def _well_formed(path: str, context: str) -> Iterator[None]:
    try:
        yield
    except _MALFORMED as error:
        missing = re.match(r"Invalid kube-config file\. Expected (?:key|object with name) (\S+) in ", str(error))
        why = f"needs {missing[1]}, which is missing" if missing else "has a field of the wrong type"
        raise _invalid(path, f"its context {context} {why}", _VIEW) from None


def _server(url: str) -> str:
    """The URL without user and password, since messages show it."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{parts.path}"


def _invalid(path: str, why: str, hint: str) -> ObservationError:
    return ObservationError("kubeconfig-invalid", f"{path}: {why}", hint=hint)
