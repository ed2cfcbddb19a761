"""When all volumes have new names, the reconciler judges by what they hold."""

from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.kit.projects.environments import CANARY

from shardwright.app.reconcile.empty_start import refuse_empty_start
from shardwright.errors import PlanError
from shardwright.model.disk import Disk, Position, Start
from shardwright.model.key_record import KeyCount, KeyRecord
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.spec.load import loads

SPEC = """\
name: cache
platform: kubernetes
engine: valkey
kubernetes: {image: "valkey/valkey:9.1", namespace: pods}
security: {password: {env: PASSWORD}}
"""
KEYS, BLANK = Position(offset=9), Position(blank=True)
STRANGER = f"{'a' * 40} :0@0 myself,master - 0 0 0 connected"
EMPTY, UNKNOWN = "would start without its data", "not known yet"


@pytest.mark.parametrize(
    ("mode", "volume", "disk", "keys", "words"),
    [
        ("cluster", "old", Disk(), 99, ""),
        ("cluster", "new", Disk(position=KEYS), 99, ""),
        ("cluster", "new", Disk(position=BLANK, nodes=STRANGER), 0, EMPTY),
        ("cluster", "new", Disk(position=BLANK, nodes=f"{STRANGER} 0-5460"), 0, ""),
        ("cluster", "new", Disk(nodes=f"{STRANGER} 0-5460"), 99, EMPTY),  # copied before its first snapshot
        ("cluster", "new", Disk(unknown="no pod could mount its volume"), 99, UNKNOWN),
        ("cluster", "", Disk(), 99, UNKNOWN),
        ("sentinel", "new", Disk(replica=True), 0, EMPTY),
        ("sentinel", "new", Disk(replica=True, follows=("cache-server-0", 6379)), 0, ""),
        ("standalone", "new", Disk(running=True, position=KEYS, start=Start(1, KEYS)), 99, ""),
        ("standalone", "new", Disk(running=True, position=KEYS, start=Start(1, None)), 99, EMPTY),
        ("standalone", "new", Disk(position=KEYS, start=Start(1, None)), 99, ""),
    ],
)
def test_it_asks_only_if_no_volume_has_the_data(mode, volume, disk, keys, words):
    session = SimpleNamespace(
        environment=SimpleNamespace(spec=loads(f"{SPEC}mode: {mode}", env={"PASSWORD": CANARY})[0]),
        request=SimpleNamespace(allow=()),
        site=SimpleNamespace(disks=lambda _: {Seat("one-0", ""): disk}),
        platform=SimpleNamespace(key_records=lambda: [KeyRecord(1, (KeyCount(ALL_SLOTS, keys),)).text]),
    )
    message = ""
    with api_server() as there:
        there.put("/api/v1/namespaces/pods/persistentvolumeclaims/data-one-0", {"spec": {"volumeName": volume}})
        try:
            refuse_empty_start(Api(there.login, "", VirtualClock()), ["old"], session)
        except PlanError as refusal:
            message = refusal.message
    assert ("starts-empty" in message, words in message) == (bool(words), True), message
