"""Certificates for tests. The program openssl makes and checks them, not the code under test."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

BOTH = "serverAuth,clientAuth"
SAVED: dict[str, Callable[[str], bytes]] = {
    "openssl": str.encode,
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "Notepad": lambda text: text.replace("\n", "\r\n").replace("-----BEGIN", "\ufeff-----BEGIN").encode(),
    "PowerShell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "export": lambda text: text.replace("-----BEGIN", "Bag Attributes\n\tfriendlyName: Zürich|1\n-----BEGIN").encode(),
    "indented": lambda text: "".join(f"    {line} \n" for line in text.splitlines()).encode(),
    "no final newlines": lambda text: re.sub(r"(END [A-Z ]+-----)\n", r"\1", text).encode(),
    "one line": lambda text: text.replace("\n", " ").encode(),
}
"""Ways in which editors and exports save PEM text."""

ONLY_TLS_1_3 = "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\nMinProtocol = TLSv1.3\n"
"""An openssl.cnf, as a host with a strict policy has it."""


def openssl(*words: object, text: str = "") -> str:
    """Run openssl. Returns its output.

    Raises:
        AssertionError: it failed. The message has its output.
    """
    done = subprocess.run(["openssl", *map(str, words)], input=text, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def served_certificate(port: int, ca: Path, address: str = "127.0.0.1", name: str = "") -> str:
    """The certificate that a server presents to a new connection, as PEM. It must be valid for `name` or `address`."""
    known = ["-verify_hostname", name] if name else ["-verify_ip", address]
    trust = ["-CAfile", ca, "-verify_return_error", *known]
    return openssl("x509", text=openssl("s_client", "-connect", f"{address}:{port}", *trust))


def served_chain(port: int, ca: Path, name: str = "", client: tuple[Path, Path] | None = None) -> list[str]:
    """All certificates that the server on a port of this machine presents. They must be valid for `name` or 127.0.0.1.

    `client` is a chain and its key, for servers that demand a certificate.
    """
    known = ["-verify_hostname", name] if name else ["-verify_ip", "127.0.0.1"]
    trust = ["-CAfile", ca, "-verify_return_error", *known]
    own = ["-cert", client[0], "-cert_chain", client[0], "-key", client[1]] if client else []
    output = openssl("s_client", "-showcerts", "-connect", f"127.0.0.1:{port}", *trust, *own)
    return re.findall(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n", output, re.DOTALL)


class Authority:
    """A CA in `directory`, with the files ``NAME.crt`` and ``NAME.key``.

    Without `marked`, its certificate is not one of a CA.
    """

    def __init__(
        self,
        directory: Path,
        name: str = "ca",
        issuer: Authority | None = None,
        *,
        marked: bool = True,
        days: int = 3650,
    ) -> None:
        self.directory, self.issuer = directory, issuer
        lines = [f"basicConstraints=critical,CA:{str(marked).upper()}", "keyUsage=critical,keyCertSign"]
        self.cert, self.key = _make(directory / name, lines, days, issuer)

    def renew(self, days: int = 3650) -> None:
        """Replace the certificate by one with the same name and key. What the CA has issued stays valid."""
        request = openssl("req", "-new", "-key", self.key, "-subj", f"/CN={self.cert.stem}")
        _sign(self.cert.with_suffix(""), request, days, self.issuer)

    def leaf(self, name: str, address: str, *, usage: str = BOTH, days: int = 365) -> tuple[Path, Path]:
        """Make a certificate for an IP address or a host name. Returns the files of the certificate and its key.

        More names may follow, as in ``localhost,IP:127.0.0.1``.
        """
        kind = "IP" if address.partition(",")[0][-1].isdigit() else "DNS"
        return _make(
            self.directory / name, [f"subjectAltName={kind}:{address}", f"extendedKeyUsage={usage}"], days, self
        )


def expiring(issuer: Authority, cert: Path, end: datetime) -> str:
    """A copy of a certificate of `Authority.leaf` that is valid until `end`, which is in UTC."""
    config, index = issuer.directory / "ca.conf", issuer.directory / "index"
    index.write_text("")
    config.write_text(
        f"[ca]\ndefault_ca=own\n[own]\ndatabase={index}\nserial={index}.serial\npolicy=any\n[any]\ncommonName=supplied\n"
    )
    request = cert.with_suffix(".request")
    openssl("req", "-new", "-key", cert.with_suffix(".key"), "-subj", f"/CN={cert.stem}", "-out", request)
    signer = [
        "-config",
        config,
        "-cert",
        issuer.cert,
        "-keyfile",
        issuer.key,
        "-outdir",
        issuer.directory,
        "-md",
        "sha256",
    ]
    dates = ["-startdate", "200101000000Z", "-enddate", f"{end:%y%m%d%H%M%S}Z"]
    return openssl(
        "ca",
        "-batch",
        "-notext",
        "-create_serial",
        *signer,
        *dates,
        "-extfile",
        cert.with_suffix(".extensions"),
        "-in",
        request,
    )


def _make(path: Path, extensions: list[str], days: int, issuer: Authority | None) -> tuple[Path, Path]:
    cert, key, options = (Path(f"{path}.{ending}") for ending in ("crt", "key", "extensions"))
    words = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", f"/CN={path.name}"]
    request = openssl("req", "-new", *words, "-keyout", key)
    key.chmod(0o600)
    options.write_text("\n".join(extensions))
    _sign(path, request, days, issuer)
    return cert, key


def _sign(path: Path, request: str, days: int, issuer: Authority | None) -> None:
    cert, key, options = (Path(f"{path}.{ending}") for ending in ("crt", "key", "extensions"))
    signer = ["-CA", issuer.cert, "-CAkey", issuer.key, "-CAcreateserial"] if issuer else ["-signkey", key]
    openssl("x509", "-req", "-days", days, "-extfile", options, "-out", cert, *signer, text=request)
