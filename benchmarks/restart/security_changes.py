"""Measures what a client notices while a cluster changes to TLS and back, and gets new certificates and passwords.

    python -m benchmarks.restart.security_changes [--rounds 3] [--keep]

Each change is a whole deploy to six servers on this machine. One redis-py cluster client writes meanwhile.
"""

from __future__ import annotations

import argparse
import secrets
import tempfile
from collections.abc import Iterator
from pathlib import Path

import redis
from benchmarks.common import BenchmarkError, Spread, load, save, table, write_section
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY, Environment
from tests.kit.traffic.writer import Told, writing

SPEC = """\
name: changes
engine: bundled
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", instances: 6}}]
port: {port}
bus_offset: 10
service_manager: direct
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
users: {{replica: {{role: replication, {passwords}}}}}
tls: {tls}
"""
OFFSET = 20
BOTH, ONLY_TLS, PLAIN = f"{{port_offset: {OFFSET}, plain: true}}", f"{{port_offset: {OFFSET}}}", "false"
OLD, NEW = "password: {file: old}", "password: {file: new}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun = load()
    found: dict[str, list[Told]] = {}
    for _ in range(options.rounds):
        for change, told in one_round():
            found.setdefault(change, []).append(told)
    rows = [
        [change, Spread.of(told.gap for told in runs).text(2), str(sum(len(told.failed) for told in runs))]
        for change, runs in found.items()
    ]
    heads = ["deploy", "longest time without a write, s", "failed calls"]
    text = (
        f"Rounds: {options.rounds}; load {begun} at the start. No acknowledged write was lost.\n\n{table(heads, rows)}"
    )
    print(text)
    if options.keep:
        results = {change: [{"gap": t.gap, "failed": len(t.failed)} for t in runs] for change, runs in found.items()}
        save("security_changes", {"load": begun, "changes": results})
        write_section("security_changes", text)


def one_round() -> Iterator[tuple[str, Told]]:
    """Makes all changes on a new cluster. Yields the name of each, and what the client saw."""
    with tempfile.TemporaryDirectory() as name, block(OFFSET + 6) as ports:
        home = Environment(Path(name), SPEC.format(port=ports[0], passwords=OLD, tls=PLAIN))
        for file in (home.directory / "old", home.directory / "new"):
            file.touch(0o600)
            file.write_text(secrets.token_hex(16))
        try:
            deploy(home)
            for change, tls, passwords, trusted in changes(home.directory / "tls"):
                home.write(SPEC.format(port=ports[0], passwords=passwords, tls=tls))
                port, ca = (ports[0] + OFFSET, home.directory / "trusted.crt") if trusted else (ports[0], None)
                if ca is not None:
                    ca.write_bytes((home.directory / "tls" / trusted).read_bytes())
                with writing(port, CANARY, ca=ca, pause=0) as told:
                    deploy(home)
                require_kept(told, port, ca)
                yield change, told
        finally:
            home.run("remove", "--data", "delete_data=changes")


def changes(files: Path) -> Iterator[tuple[str, str, str, str]]:
    """Follows docs/operate/tls.md. Yields for each deploy: its name, `tls`, the passwords, and the client's CA file."""
    yield "nothing to change", PLAIN, OLD, ""
    yield "open TLS ports, encrypt links", BOTH, OLD, ""
    yield "close the plain ports", ONLY_TLS, OLD, "ca.crt"
    (files / "here.pem").unlink()
    yield "renew the certificate", ONLY_TLS, OLD, "ca.crt"
    (files / "ca.crt").rename(files / "previous.crt")
    (files / "ca.key").unlink()
    yield "new CA: trust both", ONLY_TLS, OLD, "previous.crt"
    for leaf in files.glob("*.pem"):
        leaf.unlink()
    yield "new CA: its certificates", ONLY_TLS, OLD, "both.crt"
    (files / "previous.crt").unlink()
    yield "new CA: trust only it", ONLY_TLS, OLD, "ca.crt"
    yield "password of replicas: accept both", ONLY_TLS, f"{NEW}, previous: {{file: old}}", "ca.crt"
    yield "password of replicas: retire the old one", ONLY_TLS, f"{NEW}, retired: {{file: old}}", "ca.crt"
    yield "open the plain ports again", BOTH, NEW, "ca.crt"
    yield "remove TLS", PLAIN, NEW, ""


def deploy(home: Environment) -> None:
    result = home.run()
    if not result.proved:
        raise BenchmarkError(repr(result))


def require_kept(told: Told, port: int, ca: Path | None) -> None:
    """Reads every acknowledged write back."""
    url = f"rediss://127.0.0.1:{port}?ssl_ca_certs={ca}" if ca else f"redis://127.0.0.1:{port}"
    with redis.RedisCluster.from_url(url, password=CANARY, decode_responses=True) as client:
        found = client.mget_nonatomic([*told.acknowledged])
        client.disconnect_connection_pools()
    if told.misread or not found or found != [*told.acknowledged.values()]:
        raise BenchmarkError("acknowledged writes are missing, or there were none")


if __name__ == "__main__":
    main()
