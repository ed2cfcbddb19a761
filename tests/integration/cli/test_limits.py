"""Past a limit, a command refuses in a few lines that name it. The kernel ends one that takes much memory or time."""

import os
import subprocess

import pytest
from tests.kit.projects.environments import SHARDWRIGHT

CAPS = f"ulimit -d {110 << 10}; ulimit -t 15"
"""110 MiB of data, and 15 s of a processor, which leaves room for a busy machine."""
HEAD = "name: cache\nengine: valkey\nsecurity: {password: {env: PASSWORD}}\n"
PLAN = '{"kind": "shardwright-plan"'
HUGE = 1 << 32


def spec(count=6, fields="", more=""):
    """`fields` are those of each host; ``@`` stands for its number."""
    text = f"{HEAD}{more}\nhosts:\n"
    for n in range(count):
        text += f"  - {{name: h{n}, address: 10.0.{n // 250}.{n % 250 + 1}{fields.replace('@', str(n))}}}\n"
    return text


def case(name, line, words, text="", size=0, *, long=True):
    """The command, what it must say, and the file `given`, which is filled up to `size` with a hole."""
    return pytest.param(line, words, text, size, id=name, marks=[pytest.mark.long] if long else [])


CASES = [
    case("shards", "init big --shards 1000000000", "shards from 0 to 2,000", long=False),
    case("replicas", "init big --host 192.0.2.1 --replicas 1000000000", "from 0 to 10"),
    case("servers-of-init", "init big --shards 2000 --replicas 10", "at most 2,000"),
    case("pods", "init big --platform kubernetes --shards 1000000000", "shards from 0 to 2,000"),
    case(
        "plan",
        "apply --plan given",
        "more than 104,857,600 bytes",
        PLAN,
        120_000_000,
        long=False,
    ),
    case("plan-as-environment", "apply given", "more than 104,857,600 bytes", PLAN, HUGE),
    case("path", "validate given", "at most 4,095", spec(more=f"paths: {{base: {'/a' * 400_000}}}"), long=False),
    case("typo", "validate given", "and 196 more", spec(200, ", zon: a"), long=False),
    case("unknown-keys", "validate given", "the first 20 of 2,000 messages", spec(2_000, ", key@: a")),
    case("long-key", "validate given", "[unknown-key]", spec(more=f"? {'ab' * 400_000}\n: 1")),
    case("hosts", "validate given", "at most 2,000", spec(9_000)),
    case("servers", "validate given", "at most 10,000", spec(2_000, ", instances: 256, leaving: true")),
    case("spec", "validate given", "at most 1,048,576 bytes", spec(), HUGE),
    case("manifest", "backup check .", "more than 16,777,216 bytes", "{", HUGE),
    case("seconds", f"reboot given --boot-wait {'9' * 5_000}", "at most 18 digits", spec()),
    case("option-path", f"verify given --reports {'a' * 5_000}", "at most 4,095", spec()),
]


@pytest.mark.parametrize(("line", "words", "text", "size"), CASES)
def test_a_refusal_is_short_and_names_the_limit(tmp_path, line, words, text, size):
    given = tmp_path / ("manifest.json" if line.startswith("backup") else "given")
    given.write_text(text)
    os.truncate(given, size or len(text))

    command = ["sh", "-c", f'{CAPS}; exec "$@"', "sh", SHARDWRIGHT, *line.split()]
    variables = os.environ | {"PASSWORD": "correct-horse-battery-staple"}
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=240)

    assert done.returncode in (2, 4), done.stderr[-2_000:]
    assert words in done.stderr
    assert len(done.stderr) < 6_000
    assert [*tmp_path.iterdir()] == [given]
