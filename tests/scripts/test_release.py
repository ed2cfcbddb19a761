"""`scripts/release` without its downloads. The long tests of tests/integration/artefacts build and use a real release."""

from __future__ import annotations

import runpy
import sys
import tarfile
import zipfile
from collections.abc import Mapping
from pathlib import Path

import pytest
from scripts.releasing import image, packages, version
from tests.kit.pods.helm import needs_helm
from tests.scripts.checkout import Checkout

from shardwright.platforms.hosts.bundle.lookup import default_bundle
from shardwright.platforms.kubernetes import oci_archive

IMAGE = "shardwright.invalid/owner/shardwright"


def wheel_with_only_the_engine(source: Path, arch: str, out: Path) -> Path:
    assert (source / "hatch_build.py").is_file()
    with zipfile.ZipFile(out / f"{arch}.whl", "w") as wheel:
        wheel.write(default_bundle(), "shardwright/engine.tar.gz")
    return out / f"{arch}.whl"


def empty_images(wheels: Mapping[str, Path], lock: Path, scratch: Path, allow_expired: bool) -> list[image.Part]:
    return [image.Part(oci_archive.image(arch, [], {}), [], list(image._locked_for(arch, lock))) for arch in wheels]


@needs_helm
def test_the_sdist_the_chart_and_the_sbom_are_built(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(packages, "build_wheel", wheel_with_only_the_engine)
    monkeypatch.setattr(image, "build_images", empty_images)
    monkeypatch.setattr(sys, "argv", ["release", f"--image={IMAGE}", f"--out={tmp_path}"])
    with pytest.raises(SystemExit, match=r"^0$"):
        runpy.run_module("scripts.releasing")
    number = version.checked(None)
    summed = set((tmp_path / "SHA256SUMS").read_text().split()[1::2])
    assert summed == {file.name for file in tmp_path.iterdir()} - {"SHA256SUMS"}
    assert f"shardwright-{number}.tar.gz" in summed
    sbom = (tmp_path / f"shardwright-{number}.cdx.json").read_text()
    assert "pkg:pypi/pyinfra@" in sbom
    assert "pkg:deb/debian/valkey-tools@" in sbom
    with tarfile.open(tmp_path / f"shardwright-chart-{number}.tgz") as chart:
        assert f"{IMAGE}:{number}@sha256:" in chart.extractfile("shardwright/values.yaml").read().decode()


def test_the_script_passes_its_options_on(checkout: Checkout) -> None:
    checkout.prepare()
    ran = checkout.run("scripts/release", f"--image={IMAGE}", "--tag=v0.0.1")
    assert ran.code == 1, ran
    assert "the tag is v0.0.1" in ran.said
