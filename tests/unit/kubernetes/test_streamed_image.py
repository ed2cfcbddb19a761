"""An image is written in parts. Its bytes are those that `tarfile` writes, because its digest depends on them."""

import io
import tarfile
import tracemalloc
from contextlib import ExitStack

import pytest

from shardwright.app.kubernetes.engine_image import write_archive
from shardwright.app.project.tool_image import spool_beside
from shardwright.platforms.kubernetes.oci_archive import Entry, layer, stacked

LONG = "opt/" + "\u00e4" * 120
MEGABYTE = 1_000_000


def by_tarfile(*members):
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name, kind, mode, content in members:
            info = tarfile.TarInfo(name)
            info.type, info.mode = kind, mode
            if kind == tarfile.SYMTYPE:
                info.linkname = content.decode()
            else:
                info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
    return raw.getvalue()


@pytest.mark.parametrize("size", [0, 1, 512, 4_096, 4_097, 3 * MEGABYTE])  # with 4,096, it ends where a record does
def test_a_layer_has_the_bytes_of_tarfile(tmp_path, size):
    content = (bytes(range(251)) * (size // 251 + 1))[:size]
    entries = [
        Entry(LONG, 0o600, b"replaced"),
        Entry("usr/bin/sh", link="busybox"),
        Entry(LONG, 0o644, content),
        Entry("usr", 0o1777),
        Entry("var/tmp"),
    ]
    wanted = by_tarfile(
        ("opt", tarfile.DIRTYPE, 0o755, b""),
        (LONG, tarfile.REGTYPE, 0o644, content),
        ("usr", tarfile.DIRTYPE, 0o1777, b""),
        ("usr/bin", tarfile.DIRTYPE, 0o755, b""),
        ("usr/bin/sh", tarfile.SYMTYPE, 0o755, b"busybox"),
        ("var", tarfile.DIRTYPE, 0o755, b""),
        ("var/tmp", tarfile.DIRTYPE, 0o755, b""),
    )
    with ExitStack() as held:
        for made in (layer(entries), layer(entries, spool_beside(tmp_path / "image.tar", held))):
            assert made.whole() == wanted
            assert made.size == len(wanted)


def test_an_image_is_not_in_memory_and_leaves_only_its_archive(tmp_path):
    output = tmp_path / "image.tar"
    entries = (Entry(f"file-{number}", 0o644, bytes(MEGABYTE)) for number in range(30))
    tracemalloc.start()
    try:
        with ExitStack() as held:
            made = stacked("x86_64", [layer(entries, spool_beside(output, held))], {})
            write_archive(made.streamed_archive("registry.example.com/tool:1").parts(), output)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < 5 * MEGABYTE
    assert output.stat().st_size > 30 * MEGABYTE
    assert [*tmp_path.iterdir()] == [output]
