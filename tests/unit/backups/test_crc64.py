import random

import pytest

from shardwright.backups.crc64 import crc64, crc64_of_parts


def test_the_checksum_is_that_of_the_engines_own_test():
    assert crc64(b"123456789") == crc64_of_parts([b"1234", b"", b"56789"]) == 0xE9C6D914C4B8D9CA


@pytest.mark.parametrize("length", [0, 8_192, 8_200, 8_201, 40_000])
def test_long_data_has_the_same_checksum_in_any_parts(length):
    data = random.Random(length).randbytes(length)
    for part in (1_000, 20_000):
        assert crc64_of_parts(data[start : start + part] for start in range(0, length, part)) == crc64(data)


def test_data_that_is_shortened_by_blocks_has_the_same_checksum():
    data = random.Random(1).randbytes(67 * 8_192 + 5)
    assert crc64_of_parts(data[start : start + 100_000] for start in range(0, len(data), 100_000)) == crc64(data)
