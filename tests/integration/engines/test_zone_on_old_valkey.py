"""Valkey 7.2 has no `availability-zone`, which 0.5.0 wrote into its files. On this machine; redis-py judges."""

import pytest
from tests.kit.engines.future_engines import valkey_without_zones
from tests.kit.engines.releases import release_or_skip
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import client
from tests.kit.projects.local_cluster import STANDALONE, claimed

pytestmark = pytest.mark.engine


@pytest.fixture(params=["stand-in", pytest.param("real", marks=pytest.mark.long)])
def old_valkey(request, tmp_path):
    return release_or_skip("valkey", "7.2") if request.param == "real" else valkey_without_zones(tmp_path / "engine")


@pytest.mark.long
def test_a_deploy_repairs_the_file_and_the_zone_comes_with_an_upgrade(tmp_path, old_valkey):
    with claimed(tmp_path / "cache") as local:
        port = local.ports[0]
        server, file = client("127.0.0.1", port), local.base / f"config/{local.name}/{port}.conf"
        spec = STANDALONE.format(name=local.name, port=port).replace("name: here,", "name: here, zone: a,")

        def deploy(program, *options):
            local.write(spec.replace("bundled", f"{{product: valkey, program: {program}}}"))
            assert (done := local.shardwright("deploy", ".", *options)).code == 0, done

        deploy(old_valkey)
        server.set("kept", "1")
        process, broken = server.info()["run_id"], f"{file.read_text()}availability-zone a\n"

        file.write_text(broken)
        deploy(old_valkey)
        assert "availability-zone" not in file.read_text()
        assert server.info()["run_id"] == process

        file.write_text(broken)
        local.end()
        deploy(old_valkey)
        assert server.get("kept") == "1"

        deploy(bundled_binary(), "--allow", "restarts-without-replica")
        assert server.info()["availability_zone"] == "a"
