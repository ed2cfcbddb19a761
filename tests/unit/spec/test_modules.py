"""The field `modules`, and what `init` writes into it. Wrong values are in tests/cases/bad_input/modules.txt."""

from __future__ import annotations

from pathlib import Path

import pytest

from shardwright.spec.load import load, loads
from shardwright.spec.writing.kubernetes_scaffold import write_kubernetes_environment

HOSTS = """\
name: a
engine: redis
spread: none
hosts: [{name: a, address: 127.0.0.1, connect: "@local", instances: 6}]
"""


def test_names_stand_for_the_files_of_the_package(tmp_path: Path) -> None:
    text = HOSTS + "modules: [json, /opt/a.so, {name: search, local: s.so, settings: {Search-Timeout: 9}}]"
    spec, _ = loads(text, directory=tmp_path)
    assert [(module.path, module.local) for module in spec.modules] == [
        ("/usr/lib/redis/modules/rejson.so", "/usr/lib/redis/modules/rejson.so"),
        ("/opt/a.so", "/opt/a.so"),
        ("/usr/lib/redis/modules/redisearch.so", f"{tmp_path}/s.so"),
    ]
    assert spec.module_settings == {"search-timeout": "9"}


@pytest.mark.parametrize(
    ("engine", "image", "has_modules"),
    [
        ("redis", "", True),
        ("redis", "redis:8", True),
        ("redis", "mirror.example/library/redis:8.2.1-alpine", True),
        ("redis", "redis:7.4", False),
        ("redis", "example/redis:8.0", False),
        ("valkey", "", False),
    ],
)
def test_init_lists_the_modules_of_official_images(tmp_path: Path, engine: str, image: str, has_modules: bool) -> None:
    file, _ = write_kubernetes_environment(
        tmp_path, "cache", engine=engine, image=image, namespace="cache", shards=3, replicas=1, force=False
    )
    spec = load(file, env={"SHARDWRIGHT_PASSWORD": "a password that is long enough"})
    files = ["rejson", "redisbloom", "redistimeseries", "redisearch"] if has_modules else []
    assert [module.path for module in spec.modules] == [f"/usr/local/lib/redis/modules/{file}.so" for file in files]
