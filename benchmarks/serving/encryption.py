"""Measures the cost of TLS for clients: requests per second with and without it, on two ports of the same server.

    python -m benchmarks.serving.encryption [--requests 100000] [--rounds 5] [--keep]

The load comes from valkey-benchmark. The ports take turns, so that other load affects both.
"""

from __future__ import annotations

import argparse
import csv
import io
import tempfile
from pathlib import Path

from benchmarks.common import BenchmarkError, Spread, load, run, save, table, write_section
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.projects.certificates import Authority

CLIENTS = 50
CASES = {"one at a time": ("-P", "1", "-d", "100"), "16 in a pipeline": ("-P", "16", "-d", "100")}
"""Options of valkey-benchmark: how each client sends its requests, with values of 100 bytes."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--requests", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun = load()
    found = measured(options.requests, options.rounds)
    rows = [
        [case, command, *(Spread.of(values).text(0) for values in (plain, tls)), ratio(plain, tls).text(2)]
        for (case, command), (plain, tls) in found.items()
    ]
    heads = ["requests", "command", "without TLS, requests/s", "with TLS, requests/s", "ratio, by pair"]
    text = (
        f"{options.rounds} rounds of {options.requests:,} requests; load {begun} at the start.\n\n{table(heads, rows)}"
    )
    print(text)
    if options.keep:
        results = {f"{case}: {command}": {"plain": p, "tls": t} for (case, command), (p, t) in found.items()}
        save("encryption", {"load": begun, "requests": options.requests, "requests_a_second": results})
        write_section("encryption", text)


def ratio(plain: list[float], tls: list[float]) -> Spread:
    """The requests per second with TLS, as a share of those without, for each round."""
    return Spread.of(after / before for before, after in zip(plain, tls, strict=True))


def measured(requests: int, rounds: int) -> dict[tuple[str, str], tuple[list[float], list[float]]]:
    """Requests per second for each case and command: first without TLS, then with it."""
    found: dict[tuple[str, str], tuple[list[float], list[float]]] = {}
    with tempfile.TemporaryDirectory() as name, block() as ports:
        ca = Authority(Path(name))
        cert, key = ca.leaf("server", "127.0.0.1")
        files = {"tls-ca-cert-file": str(ca.cert), "tls-cert-file": str(cert), "tls-key-file": str(key)}
        settings = {**files, "tls-auth-clients": "no", "tls-port": str(ports[1]), "cluster-enabled": "no"}
        trust = ("--tls", "--cacert", str(ca.cert))
        with Servers(Path(name) / "servers", ports[:1], settings=settings):
            for _ in range(rounds):
                for case, words in CASES.items():
                    for place, extra in enumerate(((), trust)):
                        for command, rate in rates(ports[place], requests, (*words, *extra)).items():
                            found.setdefault((case, command), ([], []))[place].append(rate)
    return found


def rates(port: int, requests: int, words: tuple[str, ...]) -> dict[str, float]:
    """Requests per second in one run, for each command."""
    program = bundled_binary().with_name("valkey-benchmark")
    fixed = ("-p", str(port), "-n", str(requests), "-c", str(CLIENTS), "-t", "set,get", "--csv")
    ran = run([program, *fixed, *words])
    rows = list(csv.reader(io.StringIO(ran.text)))
    if ran.code or len(rows) != 3:
        raise BenchmarkError(f"valkey-benchmark: {ran.text[-500:]}")
    return {row[0]: float(row[1]) for row in rows[1:]}


if __name__ == "__main__":
    main()
