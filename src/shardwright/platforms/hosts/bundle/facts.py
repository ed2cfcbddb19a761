"""`BundleFacts`: what a deploy needs to know about a bundle's archive. Data only."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class BundleFacts:
    """A bundle's archive on the control machine.

    Attributes:
        archive: path of the archive.
        sha256: of the archive, hex.
        name: name of the bundle, such as ``valkey``.
        version: of the server, such as ``9.1.2``.
        install_script: shell text that installs it on a host; `platforms.hosts.bundle.install` describes its arguments.
        content: sha256 of the manifest, hex. It depends only on the content, not on how the archive was compressed.
        server: path of the server's binary in the bundle.
        notify: whether the server is built with libsystemd.
        tls: whether the server is built with TLS.
    """

    archive: str
    sha256: str
    name: str
    version: str
    install_script: str
    content: str = ""
    server: str = "bin/valkey-server"
    notify: bool = False
    tls: bool = False
