"""Reads from an ELF file what a bundle needs: the machine, the path of the loader, and the libraries.

It reads only 64-bit little-endian files, which Linux uses on x86_64 and aarch64. It never runs or changes a file.
"""

from __future__ import annotations

import io
import struct
from dataclasses import dataclass

from elftools.common.exceptions import ELFError
from elftools.elf.dynamic import DynamicSegment
from elftools.elf.elffile import ELFFile
from elftools.elf.segments import InterpSegment

_MACHINES = {"EM_X86_64": "x86_64", "EM_AARCH64": "aarch64"}


@dataclass(frozen=True, slots=True)
class Elf:
    """One ELF file. `interpreter` is (offset, size, path) of the loader's path in the file; None for a library."""

    machine: str
    interpreter: tuple[int, int, str] | None
    needed: tuple[str, ...]
    soname: str | None


def is_elf(data: bytes) -> bool:
    """Whether `data` starts like an ELF file that `read_elf` can read."""
    return data[:6] == b"\x7fELF\x02\x01"


def read_elf(data: bytes) -> Elf:
    """Read one ELF file.

    Raises:
        ValueError: the file is not 64-bit little-endian ELF for a known machine, or it is truncated.
    """
    if not is_elf(data):
        raise ValueError("not a 64-bit little-endian ELF file")
    interpreter, needed, soname = None, [], None
    try:
        file = ELFFile(io.BytesIO(data))
        for segment in file.iter_segments():
            if isinstance(segment, InterpSegment):
                interpreter = segment["p_offset"], segment["p_filesz"], segment.get_interp_name()
            if isinstance(segment, DynamicSegment):
                needed = [vars(tag)["needed"] for tag in segment.iter_tags("DT_NEEDED")]
                soname = next((vars(tag)["soname"] for tag in segment.iter_tags("DT_SONAME")), None)
    except ELFError as error:
        raise ValueError(f"ELF file cut short or damaged: {error}") from None
    if (machine := file["e_machine"]) not in _MACHINES:
        raise ValueError(f"machine {machine} is neither x86_64 nor aarch64")
    return Elf(_MACHINES[machine], interpreter, tuple(needed), soname)


def stripped(data: bytes) -> bytes:
    """The content of an ELF file without what the loader ignores: debug information, symbols and the section table."""
    end = max(segment["p_offset"] + segment["p_filesz"] for segment in ELFFile(io.BytesIO(data)).iter_segments())
    kept = bytearray(data[:end])
    struct.pack_into("<Q", kept, 40, 0)  # where the section table is
    struct.pack_into("<HH", kept, 60, 0, 0)  # how many sections it has, and which one has their names
    return bytes(kept)
