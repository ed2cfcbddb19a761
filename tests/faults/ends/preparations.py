"""What must be there before a change. Each function gets the site, and two `ExitStack`s.

`obstacles` is closed when the interrupted command has ended, and `resources` after the whole run.
"""

from __future__ import annotations

import shutil
import subprocess

from tests.faults.ends.changes import BACKUP
from tests.faults.ends.members import BALLAST, BALLAST_BYTES
from tests.faults.power.servers import NAME, PASSWORD, patiently
from tests.faults.wire import Connection
from tests.faults.writers import LIBRARY
from tests.kit.loopback.servers import bundled_binary
from tests.kit.ports import block


def nothing(site, obstacles, resources):
    pass


def full_of_clients(site, obstacles, resources):
    server = obstacles.enter_context(Connection(next(iter(site.members.primaries())), PASSWORD))
    obstacles.callback(server.call, "CONFIG", "SET", *server.call("CONFIG", "GET", "maxclients"))
    server.call("CONFIG", "SET", "maxclients", 1)


def no_certificates(site, obstacles, resources):
    files = list(site.directory.glob(f"tls-{NAME}/*.pem"))
    assert files, "the deployment has certificates"
    for file in files:
        file.unlink()


def unused_engines(site, obstacles, resources):
    prefix = site.base / "prefix"
    for number in range(3):
        shutil.copytree(prefix / NAME / "current", prefix / f"valkey-9.0.{number}-00000000", dirs_exist_ok=True)


def stopped(site, obstacles, resources):
    site.run("stop --allow stops-servers")


def earlier_backup(site, obstacles, resources):
    key = site.directory / "backup.key"
    if not key.exists():
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True, timeout=60)
    site.run(BACKUP)


def deleted_keys(site, obstacles, resources):
    earlier_backup(site, obstacles, resources)
    site.members.on_ballast("DEL")


def only_a_backup(site, obstacles, resources):
    earlier_backup(site, obstacles, resources)
    site.wipe()


def other_server(site, obstacles, resources):
    """The deployment is empty. A plain server and its snapshot have the ballast."""
    site.renew(site.commit)
    directory = site.directory / "source"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    port = site.import_source = resources.enter_context(block())[0]
    resources.callback(setattr, site, "import_source", None)
    settings = f"bind 127.0.0.1\nport {port}\nrequirepass {PASSWORD}\nlogfile log\nrepl-diskless-sync-delay 0\n"
    (directory / "server.conf").write_text(settings)
    process = resources.enter_context(subprocess.Popen([bundled_binary(), "./server.conf"], cwd=directory))
    resources.callback(process.kill)
    with patiently(lambda: Connection(port, PASSWORD), 60) as server:
        for key in BALLAST:
            server.call("SETRANGE", key, BALLAST_BYTES - 1, "x")
        server.call("FUNCTION", "LOAD", LIBRARY)
        server.call("SAVE")
