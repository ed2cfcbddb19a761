"""Which logs logrotate can't reach, from the lines that a host prints. Real ones are in test_log_files_lab.py."""

import pytest

from shardwright.app.environment import read
from shardwright.platforms.hosts.state.host_questions import rotated_directories
from shardwright.platforms.hosts.state.named_paths import rotation_files
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.hosts.state.unrotated_logs import unrotated_logs
from shardwright.spec.model import ServiceManager

SPEC = {"name": "c", "engine": "valkey", "mode": "standalone", "security": {"open": True}}
DEBIAN = {"LoadState": "loaded", "ProtectSystem": "full", "PrivateTmp": "yes", "ProtectHome": "no"}


@pytest.fixture(autouse=True)
def own_directory(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)


def blueprint_of(manager=ServiceManager.SYSTEMD, **fields):
    deployment = read(SPEC | {"hosts": [{"name": "h1", "address": "192.0.2.1"}]} | fields, env={})
    return deployment.blueprints.of(deployment.spec.hosts[0])[manager]


def warnings(real, service, *more, label=""):
    lines = [f"log-directory\t/srv/log\t{real}\t{label}", *(f"logrotate\t{k}\t{v}" for k, v in service.items()), *more]
    return [text for _, text in unrotated_logs(blueprint_of(settings={"logfile": "/srv/log/r.log"}), parse(lines))]


@pytest.mark.parametrize(
    ("real", "service", "cure"),
    [
        ("/var/log/r", DEBIAN, ""),
        ("/usr/local/log", DEBIAN, "ReadWritePaths=-/usr/local/log"),
        ("/usr/local/log", DEBIAN | {"ReadWritePaths": "/srv -/usr/local"}, ""),
        ("/usr/local/log", DEBIAN | {"ReadWritePaths": "/usr/local/lo"}, "ReadWritePaths=-/usr/local/log"),
        ("/usr/local/log", DEBIAN | {"ProtectSystem": "no"}, ""),
        ("/usr/local/log", {}, ""),
        ("/usr/local/log", {"LoadState": "not-found"}, ""),
        ("/srv/log", DEBIAN | {"ProtectSystem": "strict"}, "ReadWritePaths=-/srv/log"),
        ("/var/tmp/r", DEBIAN, "PrivateTmp=no"),
        ("/var/tmp/r", DEBIAN | {"BindPaths": "/var/tmp/r:/var/tmp/r:rbind"}, ""),
        ("/home/r", DEBIAN, ""),
        ("/home/r", DEBIAN | {"ProtectHome": "yes"}, "ProtectHome=no"),
    ],
)
def test_the_sandbox_of_the_hosts_own_service_decides(real, service, cure):
    assert [cure in text for text in warnings(real, service)] == ([True] if cure else [])


def test_a_logrotate_that_the_deploy_installs_has_its_usual_sandbox():
    assert warnings("/usr/local/log", {"LoadState": "not-found"}, "no-program\tlogrotate")


def test_a_label_that_is_not_for_logs():
    (text,) = warnings("/srv/log", DEBIAN, label="var_t")
    assert "semanage fcontext -a -t var_log_t '/srv/log(/.*)?'" in text


def test_our_own_logs_count_where_the_journal_does_not_have_them():
    paths = {"log": "/usr/local/var/log"}
    assert rotated_directories(blueprint_of(ServiceManager.DIRECT, paths=paths)) == ["/usr/local/var/log/c"]
    assert rotated_directories(blueprint_of(paths=paths)) == []
    assert rotated_directories(blueprint_of(ServiceManager.DIRECT)) == []


@pytest.mark.parametrize(("group", "written"), [("adm", "adm"), ("domain users", "513"), ("CORP\\ops", "513")])
def test_a_group_that_logrotate_would_misread_is_written_as_its_number(group, written):
    state = parse([f"named-path\t/srv/log/r.log\tnothing\t\t775\tshardwright\t{group}\t513"])
    (rule,) = rotation_files(blueprint_of(settings={"logfile": "/srv/log/r.log"}), state)
    assert f"su shardwright {written}\n" in rule.content
    assert f"create 0640 shardwright {written}\n" in rule.content
