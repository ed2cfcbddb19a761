"""What an NFS server exports for a `cluster.yml`."""

from __future__ import annotations

import pytest

from shardwright.errors import PlanError
from shardwright.platforms.hosts.storage.nfs_exports import exports_of
from shardwright.spec.load import loads

SPEC = """\
name: cache
engine: bundled
security: {open: true}
hosts: [{name: a, address: "fd00::a", instances: 3}, {name: b, address: "fd00::b", instances: 3}]
storage:
  - {use: data, path: /srv/data, server: "fd00::1", export: "/export/{host}/"}
  - {use: backup, path: /srv/backup, server: "fd00::1", export: /backup, options: [resvport]}
  - {use: backup, path: /srv/far, server: far, export: /far}
"""


def test_each_directory_is_exported_only_to_those_who_mount_it() -> None:
    found = exports_of(loads(SPEC)[0], "fd00::1", ["fd00::c"])
    assert [(export.path, export.clients, export.insecure) for export in found] == [
        ("/export/a", ["fd00::a"], True),
        ("/export/b", ["fd00::b"], True),
        ("/backup", ["fd00::a", "fd00::b", "fd00::c"], False),
    ]


def test_a_machine_that_is_no_server_of_the_cluster_is_refused() -> None:
    with pytest.raises(PlanError, match="nothing from nfs2; its NFS servers: fd00::1, far"):
        exports_of(loads(SPEC)[0], "nfs2")
