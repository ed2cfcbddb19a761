"""Measures imports against `valkey-cli --cluster import`, the pause of writes at a cut-over, and our own memory.

    python -m benchmarks.importing [--keys 1000000] [--large] [--rounds 1] [--keep]

The source is one server, and the target a cluster of three shards without replicas, all on loopback. The run needs about
600 bytes of memory for each key, and 130 bytes in TMPDIR.
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import redis
from tests.kit.clusters import FAST, Lab, client, lab
from tests.kit.importing import old_server, saved
from tests.kit.releases import release
from tests.kit.servers import bundled_binary

from .backup import SHARDWRIGHT, SPEC, Figures, timed
from .backup_size import WITH_PEAK
from .common import BenchmarkError, Spread, load, run, save, table, write_section

RIVAL = "`valkey-cli --cluster import`, from Valkey"
LIMIT = 7_200
FILL = """
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) - 1 do
    local key, a, b, c = 'key:' .. n, redis.sha1hex('a' .. n), redis.sha1hex('b' .. n), redis.sha1hex('c' .. n)
    c = c:sub(21)
    if n % 10 == 0 then redis.call('HSET', key, 'a', a, 'b', b, 'c', c) else redis.call('SET', key, a .. b .. c) end
    if n % 10 == 1 then redis.call('EXPIRE', key, 86400) end
end
"""
COUNTERS = [f"counter:{n}" for n in range(100)]


@dataclass
class Results:
    """By command: its seconds, the peak MB of shardwright's own process, and the seconds for which writes paused."""

    seconds: Figures = field(default_factory=lambda: defaultdict(list))
    peak_mb: Figures = field(default_factory=lambda: defaultdict(list))
    pause: Figures = field(default_factory=lambda: defaultdict(list))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--large", action="store_true", help="ten times the keys, only from Valkey, and no rival")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun, results = load(), Results()
    keys, section = (10 * options.keys, "importing-large") if options.large else (options.keys, "importing")
    with tempfile.TemporaryDirectory() as name, lab(Path(name), 3, replicas=0) as made:
        directory, valkey = Path(name), bundled_binary()
        spec = SPEC.format(engine="valkey", ports=made.ports).replace('["3600 1"]', "[]")
        (directory / "cluster.yml").write_text(f"{spec}replicas: 0\n", "utf-8")
        timed(SHARDWRIGHT, "apply", name, "--reports", f"{name}/reports")
        for _ in range(options.rounds):
            measure(made, directory, valkey, keys, results, rival=not options.large)
            if not options.large:
                measure(made, directory, release("redis", "8.8"), keys, results, rival=False)
    heads = ["keys", "command", "seconds", "keys/s", "times as fast", "writes paused, s", "our peak memory, MB"]
    text = f"Rounds: {options.rounds}. Load at the start: {begun}.\n\n{table(heads, [*rows_of(keys, results)])}"
    print(text)
    if options.keep:
        save(section, {"load": begun, "keys": keys, "rounds": options.rounds, "figures": vars(results)})
        write_section(section, text)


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


def measure(made: Lab, directory: Path, program: Path, keys: int, results: Results, *, rival: bool) -> None:
    """Import the keys of a new server in each way."""
    is_bundled = program == bundled_binary()
    engine, server = ("Valkey", ()) if is_bundled else ("Redis 8.8", ("--server", program))
    ours = (sys.executable, "-c", WITH_PEAK, "import", directory, "--reports", directory / "reports", *server)
    with old_server(directory, program, **FAST) as source:
        for first in range(0, keys, 50_000):
            source.eval(FILL, 0, first, min(keys, first + 50_000))
        port = source.get_connection_kwargs()["port"]
        if rival:
            places = (f"127.0.0.1:{made.ports[0]}", "--cluster-from", f"127.0.0.1:{port}", "--cluster-copy")
            with refilled(made, keys):
                ran = run((program.with_name("valkey-cli"), "--cluster", "import", *places), limit=LIMIT)
            results.seconds[RIVAL].append(ran.wall)

        name, file = f"`shardwright import`, a file of {engine}", saved(source, directory / "source.rdb")
        with refilled(made, keys):
            ran = run((*ours, "--from", file), limit=LIMIT)
            results.peak_mb[name].append(peak_of(ran.code, ran.text))
        results.seconds[name].append(ran.wall)
        file.unlink()

        name, live = f"`shardwright import --cut-over`, from {engine} under a writer", f"redis://127.0.0.1:{port}"
        with refilled(made, keys + len(COUNTERS)):
            cut_over(
                made, port, [*map(str, ours), "--from", live, "--cut-over", "--allow", "fences-source"], name, results
            )


def cut_over(made: Lab, port: int, words: list[str], name: str, results: Results) -> None:
    """Measure a live import. Writes pause from the last one that the source confirms, until the command says to switch."""
    writer, lines, switched = Writer(port), [], 0.0
    writer.start()
    began = time.monotonic()
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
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


def peak_of(code: int, output: str) -> float:
    """The peak MB of a run that must have succeeded."""
    if code:
        raise BenchmarkError(f"import: {output.partition('Name:')[0][-800:]}")
    return int(re.findall(r"VmHWM:\s+(\d+)", output)[0]) * 1024 / 1e6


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
