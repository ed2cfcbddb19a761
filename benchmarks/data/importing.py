"""Measures imports against `valkey-cli --cluster import`, the pause of writes at a cut-over, and our own memory.

    python -m benchmarks.data.importing [--keys 1000000] [--rounds 1] [--peer CHECKOUT] [--keep]

The source is one server, and the target a cluster of three shards without replicas, all on loopback and with default
settings. The run needs about 600 bytes of memory for each key, and 600 bytes in TMPDIR.
"""

from __future__ import annotations

import argparse
import subprocess
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import redis
from benchmarks.common import BenchmarkError, Spread, load, run, save, table, write_section
from benchmarks.data.checkouts import LIMIT, SPEC, Checkout, checkouts, peak_of
from benchmarks.keys import fill_mixed
from tests.kit.engines.releases import release
from tests.kit.imports.importing import old_server, saved
from tests.kit.loopback.clusters import Lab, client, lab
from tests.kit.loopback.servers import bundled_binary

RIVAL = "`valkey-cli --cluster import`, from Valkey"
COUNTERS = [f"counter:{n}" for n in range(100)]
Figures = dict[str, list[float]]


@dataclass
class Results:
    """By command: its seconds, the peak MB of shardwright's own process, and the seconds for which writes paused."""

    seconds: Figures = field(default_factory=lambda: defaultdict(list))
    peak_mb: Figures = field(default_factory=lambda: defaultdict(list))
    pause: Figures = field(default_factory=lambda: defaultdict(list))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--peer", type=Path, help="another checkout, with its own .venv; its rows are not kept")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun, ours, theirs = load(), Results(), Results()
    keys = options.keys
    with tempfile.TemporaryDirectory() as name, lab(Path(name), 3, replicas=0) as made:
        directory = Path(name)
        (directory / "cluster.yml").write_text(f"{SPEC.format(ports=made.ports)}replicas: 0\n", "utf-8")
        results = dict(zip(checkouts(directory, options.peer), (ours, theirs), strict=False))
        Checkout(directory).run("apply")
        with old_server(directory, bundled_binary()) as empty:
            for checkout in results:  # compiles its modules
                checkout.run("import", "--from", saved(empty, directory / "source.rdb"))
        for _ in range(options.rounds):
            measure(made, bundled_binary(), keys, results, rival=ours)
            measure(made, release("redis", "8.8"), keys, results, rival=None)
    heads = ["keys", "command", "seconds", "keys/s", "times as fast", "writes paused, s", "our peak memory, MB"]
    head = f"Rounds: {options.rounds}. Load at the start: {begun}."
    print(f"{head}\n\n{table(heads, [*rows_of(keys, ours), *rows_of(keys, theirs)])}")
    if options.keep:
        save("importing", {"load": begun, "keys": keys, "rounds": options.rounds, "figures": vars(ours)})
        write_section("importing", f"{head}\n\n{table(heads, rows_of(keys, ours))}")


def rows_of(keys: int, results: Results) -> Iterator[list[str]]:
    rival = Spread.of(results.seconds[RIVAL]).median if RIVAL in results.seconds else 0
    for name, times in results.seconds.items():
        seconds = Spread.of(times)
        yield [
            f"{keys:,}",
            name,
            seconds.text(),
            f"{keys / seconds.median:,.0f}",
            f"{rival / seconds.median:.1f}" if rival and name != RIVAL else "",
            Spread.of(results.pause[name]).text(2) if name in results.pause else "",
            Spread.of(results.peak_mb[name]).text(0) if name in results.peak_mb else "",
        ]


def measure(made: Lab, program: Path, keys: int, results: dict[Checkout, Results], rival: Results | None) -> None:
    """Import the keys of a new server in each way. `rival` gets the time of valkey-cli."""
    is_bundled, directory = program == bundled_binary(), next(iter(results)).directory
    engine, server = ("Valkey", ()) if is_bundled else ("Redis 8.8", ("--server", program))
    with old_server(directory, program) as source:
        fill_mixed([source], keys)
        port = source.get_connection_kwargs()["port"]
        if rival is not None:
            places = (f"127.0.0.1:{made.ports[0]}", "--cluster-from", f"127.0.0.1:{port}", "--cluster-copy")
            with refilled(made, keys):
                ran = run((program.with_name("valkey-cli"), "--cluster", "import", *places), limit=LIMIT)
            rival.seconds[RIVAL].append(ran.wall)

        file = saved(source, directory / "source.rdb")
        for checkout, figures in results.items():
            name = f"`shardwright import`{checkout.label}, a file of {engine}"
            with refilled(made, keys):
                ran = checkout.run("import", *server, "--from", file)
            figures.seconds[name].append(ran.wall)
            figures.peak_mb[name].append(ran.memory)
        file.unlink()

        live = ("--from", f"redis://127.0.0.1:{port}")
        for checkout, figures in results.items():
            name = f"`shardwright import --cut-over`{checkout.label}, from {engine} under a writer"
            words = checkout.words("import", *server, *live, "--cut-over", "--allow", "fences-source")
            with refilled(made, keys + len(COUNTERS)):
                cut_over(made, port, words, checkout, name, figures)
            checkout.run("import", *live, "--lift-fence")


def cut_over(made: Lab, port: int, words: list[str], checkout: Checkout, name: str, results: Results) -> None:
    """Measure a live import. Writes pause from the last one that the source confirms, until the command says to switch."""
    writer, lines, switched = Writer(port), [], 0.0
    writer.start()
    began = time.monotonic()
    with subprocess.Popen(
        words, env=checkout.environ, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        late = threading.Timer(LIMIT, process.kill)
        late.start()
        assert process.stdout is not None
        for line in process.stdout:
            lines.append(line)
            if "clients can switch now" in line:
                switched = time.monotonic()
        late.cancel()
    results.seconds[name].append(time.monotonic() - began)
    results.peak_mb[name].append(peak_of(process.returncode, "".join(lines)))
    writer.join(10)
    if writer.is_alive() or not switched:
        raise BenchmarkError(f"the source was not fenced: {''.join(lines)[-800:]}")
    with redis.RedisCluster("127.0.0.1", made.ports[0]) as target:
        if (found := sum(map(int, target.mget_nonatomic(COUNTERS)))) != writer.confirmed:
            raise BenchmarkError(f"the target has {found:,} writes, and the source has confirmed {writer.confirmed:,}")
    results.pause[name].append(switched - writer.last)


class Writer(threading.Thread):
    """Counts up on the source about every millisecond, until it is refused."""

    def __init__(self, port: int) -> None:
        super().__init__(daemon=True)
        self.source, self.confirmed, self.last = redis.Redis(port=port, retry=None), 0, 0.0
        self.source.mset(dict.fromkeys(COUNTERS, 0))

    def run(self) -> None:
        while True:
            try:
                self.source.incr(COUNTERS[self.confirmed % len(COUNTERS)])
            except redis.RedisError:
                return
            self.confirmed, self.last = self.confirmed + 1, time.monotonic()
            time.sleep(0.001)


@contextmanager
def refilled(made: Lab, keys: int) -> Iterator[None]:
    """Empty the cluster. After the block, it must have all keys."""
    for port in made.ports:
        redis.Redis(port=port, socket_timeout=LIMIT).flushall()
    yield
    if (found := sum(client(port).dbsize() for port in made.ports)) != keys:
        raise BenchmarkError(f"the cluster has {found:,} keys, wanted {keys:,}")


if __name__ == "__main__":
    main()
