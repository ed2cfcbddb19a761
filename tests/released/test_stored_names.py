"""Names that releases and users have written into specs, Helm values, timers and CronJobs. Never remove one."""

import pytest
from tests.released.readers import parse_command

from shardwright.app.options.parse_request import parse_request
from shardwright.model.run import Command

CONSENTS = """
    abandons-import adds-empty-server adopts-mount adopts-volume changes-address closes-used-port
    converts-unknown-series databases-hold-keys deletes-keys deletes-volumes discards-writes disconnects-clients
    drops-last-replica evicts-keys exceeds-memory fences-node fences-source forgets-host keeps-data-on-nfs
    keeps-data-on-slow-storage kills-primary leaves-other-cluster locks-out-clients loses-indexes loses-shard
    makes-ca-in-ci moves-most-slots opens-foreign-data overwrites-keys overwrites-primary pauses-writes
    recopies-replica redirects-clients refuses-clients refuses-writes resets-nonempty-node restart-loses-keys
    restarts-without-replica restores-identity serves-partial-data shortens-durability skips-damaged-shards
    skips-down-members starts-empty starts-second-cluster stops-servers suspends-failover switches-to-valkey
    take-over takes-over-fields
"""
FLAGS = {
    "backup create": """
        --bandwidth=x --copy-to=x --dry --group=x --inventory=x --keep-copies=x --keep=x --partial --recipients=x
        --resume --server=x --signing-key=x --to=x --via=x
    """,
    "backup drill": """
        --allow=x --from=x --identity=x --inventory=x --json --reports=x --server=x --signers=x
    """,
    "backup metrics": """
        --inventory=x --out=x
    """,
    "restore": """
        --allow=x --apt-lock-wait=x --bandwidth=x --data=x --deep --dry --from-backup=x --from=x --identity=x
        --into=x --inventory=x --keys=x --no-restart --primary=x --rebalance-primaries --rebalance-replicas
        --reports=x --restart --server=x --shard=x --signers=x --start-over
    """,
}


def test_consents():
    assert set(parse_request(Command.DEPLOY, {"allow": CONSENTS.split()}).allow) == set(CONSENTS.split())


@pytest.mark.parametrize("command", FLAGS)
def test_flags(command):
    assert parse_command([*command.split(), *FLAGS[command].split()])[0] == command
