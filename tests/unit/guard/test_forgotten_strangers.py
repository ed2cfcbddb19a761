"""What a Sentinel without a password forgets before its start on a host."""

import pytest
from tests.unit.guard.functions import run

OWN = "shardwright:member:replication:cache.1"
CONF = f"sentinel sentinel-user shardwright:member:stranger\nsentinel sentinel-pass p\nuser {OWN} on\n"
LEARNED = [
    "sentinel myid abc",
    "sentinel monitor cache ::1 1 2",
    "sentinel config-epoch cache 4",
    "sentinel known-replica cache ::1 2",
    "sentinel known-replica cache ::1 22",
    "sentinel known-sentinel cache ::1 3 def",
    "sentinel current-epoch 4",
]
SCRIPT = """
data=$1 conf=$1/conf odd_port=$2 answer=$3 hang_up=
can_connect() { :; }
tell() { :; }
says() { printf '%s\\n' "$said" | grep -qE "$1"; }
talk() { said=; [ "$2" != "$odd_port" ] || said=$(printf '%s\\n' $answer); }
forget_strangers
"""


@pytest.mark.parametrize(
    ("port", "answer", "forgotten"),
    [
        pytest.param(1, "default +PONG", LEARNED[1:6], id="primary"),
        pytest.param(2, f"default {OWN}2 +PONG", LEARNED[3:4], id="replica"),
        pytest.param(3, "default +PONG", LEARNED[5:6], id="sentinel"),
        pytest.param(1, f"default {OWN} +PONG", [], id="member"),
        pytest.param(1, "default", [], id="slow"),
        pytest.param(1, "-NOPERM +PONG", [], id="no list"),
        pytest.param(1, "-NOAUTH -NOAUTH", [], id="closed"),
    ],
)
def test_only_a_whole_list_without_our_user_shows_a_stranger(tmp_path, port, answer, forgotten):
    (tmp_path / "conf").write_text(CONF)
    (tmp_path / "started.conf").write_text("\n".join(LEARNED))
    run(("durable.sh", "guard/strangers.sh"), SCRIPT, tmp_path, port, answer)
    assert (tmp_path / "started.conf").read_text().splitlines() == [line for line in LEARNED if line not in forgotten]
