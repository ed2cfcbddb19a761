from shardwright.backups.crc64 import crc64


def test_the_checksum_is_that_of_the_engines_own_test():
    assert crc64(b"123456789") == crc64(b"56789", crc64(b"1234")) == 0xE9C6D914C4B8D9CA
