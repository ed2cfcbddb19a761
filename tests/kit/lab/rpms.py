"""A signed repository of RPMs that a test builds, and a web server that gives it to the lab's hosts."""

from __future__ import annotations

import os
import platform
import shutil
import tempfile
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.kit.lab.common import install_missing, run
from tests.kit.lab.lab import LabHost
from tests.kit.lab.stand_in import unpacked

TOOLS = {"rpmbuild": "rpm", "createrepo_c": "createrepo-c", "gpg": "gnupg"}
ARCH = platform.machine()
SPEC = """\
%global __os_install_post %{{nil}}
%global _build_id_links none
%global _binary_payload w1.gzdio
Name: {name}
Version: {version}
Release: {release}
Summary: For tests
License: none
AutoReqProv: no
{fields}
%description
For tests.
%install
mkdir -p %{{buildroot}} && cp -a {files}/. %{{buildroot}}
%post
{script}
%files
{listed}
"""
UNIT = """\
[Service]
ExecStart=/usr/bin/{product}-server --dir /tmp

[Install]
WantedBy=multi-user.target
"""
STREAM = """\
---
document: modulemd
version: 2
data:
  name: {name}
  stream: "{stream}"
  version: 1
  context: "00000000"
  arch: {arch}
  summary: For tests
  description: For tests
  license: {{module: [MIT]}}
  dependencies:
  - requires: {{platform: [el9]}}
  artifacts:
    rpms: [{rpms}]
...
"""
ADVISORY = """\
<update from="tests" status="final" type="security" version="1">
  <id>SA-{version}-{release}</id><title>For tests</title><issued date="2000-01-01 00:00:00"/>
  <pkglist><collection>
    <package name="{name}" epoch="0" version="{version}" release="{release}" arch="{arch}"/>
  </collection></pkglist>
</update>
"""


def install_rpm_tools() -> None:
    """Install what builds and signs packages, if it is missing."""
    install_missing(TOOLS)


class RpmRepository:
    """A repository in `directory`. Add packages, then `publish`. Its public key is the file `key.asc` there."""

    def __init__(self, directory: Path) -> None:
        install_rpm_tools()
        directory.mkdir(parents=True)
        self.directory, self.key = directory, directory / "key.asc"
        self._streams: dict[tuple[str, str], list[str]] = {}
        self._secret = ""
        with self._gnupg() as environ:
            new = ("--passphrase", "", "--quick-generate-key", directory.name, "rsa2048", "sign", "never")
            run("gpg", "--batch", *new, env=environ)
            self._secret = run("gpg", "--armor", "--export-secret-keys", env=environ).stdout
            self.key.write_text(run("gpg", "--armor", "--export", env=environ).stdout)
            rows = run("gpg", "--with-colons", "--list-keys", env=environ).stdout.splitlines()
        self.fingerprint = next(row.split(":")[9] for row in rows if row.startswith("fpr:"))

    def engine(self, product: str, version: str, release: str = "1.el9", stream: str = "") -> Path:
        """Add the package of Redis or Valkey, laid out like that of Enterprise Linux. Unlike that, it starts its service.

        The programs are those of Redis 7.0 or Valkey 8.0, whatever `version` they report.
        """
        with tempfile.TemporaryDirectory() as work:
            debian, files = Path(work, "debian"), Path(work, "files")
            unpacked(f"{product}-tools", debian, version)
            for folder in ("usr/bin", "usr/lib/systemd/system"):
                (files / folder).mkdir(parents=True)
            shutil.copy(debian / f"usr/bin/{product}-check-rdb", files / f"usr/bin/{product}-server")
            shutil.copy(debian / f"usr/bin/{product}-cli", files / "usr/bin")
            for name in ("check-rdb", "check-aof", "sentinel"):
                (files / f"usr/bin/{product}-{name}").symlink_to(f"{product}-server")
            (files / f"usr/lib/systemd/system/{product}.service").write_text(UNIT.format(product=product))
            start = f"systemctl daemon-reload; systemctl enable --now {product}.service || :"
            return self.package(product, version, release, files, script=start, stream=stream)

    def package(
        self,
        name: str,
        version: str,
        release: str = "1.el9",
        files: Path | None = None,
        *,
        fields: Sequence[str] = (),
        script: str = ":",
        stream: str = "",
    ) -> Path:
        """Add a signed package with the files below `files`. `fields` are lines such as ``Obsoletes: redis < 7.4``.

        With `stream`, it belongs to that stream of the module `name`, so dnf hides it until the stream is enabled.
        """
        if stream:
            fields = [*fields, f"ModularityLabel: {name}:{stream}:1:00000000"]
            self._streams.setdefault((name, stream), []).append(f'"{name}-0:{version}-{release}.{ARCH}"')
        with tempfile.TemporaryDirectory() as work, self._gnupg() as environ:
            files = files or Path(tempfile.mkdtemp(dir=work))
            listed = "\n".join(f"/{path.relative_to(files)}" for path in files.rglob("*") if not path.is_dir())
            names = {"name": name, "version": version, "release": release, "fields": "\n".join(fields)}
            spec = Path(work, "package.spec")
            spec.write_text(SPEC.format(**names, files=files, script=script, listed=listed))
            places = ("--define", f"_topdir {work}", "--define", f"_dbpath {work}/db")
            run("rpmbuild", "-bb", *places, spec, timeout=300)
            built = Path(shutil.move(next(Path(work, "RPMS").rglob("*.rpm")), self.directory))
            signer = ("--define", f"_gpg_name {self.fingerprint}", "--define", f"__gpg {shutil.which('gpg')}")
            run("rpmsign", "--addsign", *places, *signer, built, env=environ)
        return built

    def publish(self, security_updates: Sequence[Path] = ()) -> None:
        """Write and sign the lists of the packages and module streams, and an advisory for each of these files."""
        run("createrepo_c", self.directory)
        streams = [
            STREAM.format(name=name, stream=stream, arch=ARCH, rpms=", ".join(rpms))
            for (name, stream), rpms in self._streams.items()
        ]
        with tempfile.TemporaryDirectory() as work, self._gnupg() as environ:
            if streams:
                Path(work, "modules.yaml").write_text("".join(streams))
                run("modifyrepo_c", "--mdtype=modules", Path(work, "modules.yaml"), self.directory / "repodata")
            if security_updates:
                advisories = Path(work, "updateinfo.xml")
                advisories.write_text(f"<updates>{''.join(map(_advisory, security_updates))}</updates>")
                run("modifyrepo_c", "--mdtype=updateinfo", advisories, self.directory / "repodata")
            index = self.directory / "repodata/repomd.xml"
            run("gpg", "--batch", "--yes", "--armor", "--detach-sign", index, env=environ)

    @contextmanager
    def _gnupg(self) -> Iterator[dict[str, str]]:
        """The environment for a gpg that has the repository's key, and whose agent ends afterwards."""
        with tempfile.TemporaryDirectory(dir="/tmp") as home:  # short, as the agent's socket lies there
            environ = {**os.environ, "GNUPGHOME": home}
            try:
                if self._secret:
                    run("gpg", "--batch", "--import", stdin=self._secret, env=environ)
                yield environ
            finally:
                run("gpgconf", "--kill", "all", env=environ)


def _advisory(rpm: Path) -> str:
    name, version, release = rpm.name.removesuffix(f".{ARCH}.rpm").rsplit("-", 2)
    return ADVISORY.format(name=name, version=version, release=release, arch=ARCH)


def add_repository(host: LabHost, name: str, url: str) -> None:
    """Let the host's dnf use the repository at `url`, and check the signatures of its packages."""
    text = f"[{name}]\nname={name}\nbaseurl={url}\ngpgcheck=1\ngpgkey={url}/key.asc\nskip_if_unavailable=False\n"
    host.exec(f"cat >/etc/yum.repos.d/{name}.repo", stdin=text)


class _Quiet(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


@contextmanager
def served(directory: Path, host: LabHost) -> Iterator[str]:
    """Serve `directory` over HTTP, only to the network of the host's lab. Provides its URL."""
    gateway = host.address.rpartition(".")[0] + ".1"
    with ThreadingHTTPServer((gateway, 0), partial(_Quiet, directory=str(directory))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{gateway}:{server.server_address[1]}"
        finally:
            server.shutdown()
