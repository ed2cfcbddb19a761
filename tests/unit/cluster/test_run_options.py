"""What may be asked of one run beside the spec, from words to values."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import shardwright
from shardwright.app.options.run_options import (
    CONSENTS,
    check_names,
    read_bandwidth,
    read_consents,
    read_seconds,
    read_switch,
)
from shardwright.errors import SpecError


@pytest.mark.parametrize(
    ("text", "size"),
    [("50mb", 50 * 2**20), ("50MB/s", 50 * 2**20), ("512k", 512_000), ("1048576", 2**20), (" 1gb ", 2**30)],
)
def test_a_limit_is_a_size_in_the_servers_words(text: str, size: int) -> None:
    assert read_bandwidth(text) == size


@pytest.mark.parametrize("text", ["", "fast", "0", "-5mb", "1.5mb", "50 mbit", "50mib"])
def test_anything_else_is_refused_by_name(text: str) -> None:
    with pytest.raises(SpecError) as caught:
        read_bandwidth(text)
    assert caught.value.code == "bandwidth-unreadable"
    assert caught.value.exit_code == 2
    assert "50mb" in str(caught.value)


def test_a_switch_is_what_pyinfra_makes_of_the_word() -> None:
    words = (True, "true", "Yes", 1, "on", False, "false", "no", 0, "OFF")
    assert [read_switch("restart", word) for word in words] == [True] * 5 + [False] * 5


@pytest.mark.parametrize("word", ["nope", "", None, "never", 2])
def test_an_unclear_switch_is_refused(word: object) -> None:
    with pytest.raises(SpecError) as caught:
        read_switch("restart", word)
    assert caught.value.code == "switch-unreadable"
    assert "yes or no" in str(caught.value)


def test_seconds_are_digits() -> None:
    assert [read_seconds("apt_lock_wait", value) for value in (0, "300", " 5 ")] == [0, 300, 5]
    for value in ("2m", "-1", "1.5", "", "٣"):
        with pytest.raises(SpecError) as caught:
            read_seconds("apt_lock_wait", value)
        assert caught.value.code == "seconds-unreadable"


def test_the_users_own_names_may_resemble_delete_data() -> None:
    check_names(["delete", "delete_db"], {"delete_data"})
    with pytest.raises(SpecError, match="delete_data"):
        check_names(["delete-data"], {"delete_data"})


def test_a_name_that_is_nearly_ours_is_refused_and_others_are_not() -> None:
    check_names(["restart", "ssh_user", "environment", "team"], {"restart", "confirm_drill"})
    words = {
        "confirm-drill": "confirm_drill",
        "confrim_drill": "confirm_drill",
        "confirm": "confirm_drill",
        "restat": "restart",
    }
    for given, meant in words.items():
        with pytest.raises(SpecError) as caught:
            check_names([given], {"restart", "confirm_drill"})
        assert caught.value.code == "data-unknown"
        assert meant in str(caught.value)


def test_each_consent_is_one_that_the_code_asks_for() -> None:
    texts = [file.read_text(encoding="utf-8") for file in Path(shardwright.__file__).parent.rglob("*.py")]
    pattern = r"HazardKind\.([A-Z_]+)"
    found = {name.lower().replace("_", "-") for text in texts for name in re.findall(pattern, text)}
    assert found == CONSENTS


def test_a_consent_that_nobody_asks_for_is_refused_with_the_nearest() -> None:
    assert read_consents(["loses-shard", " moves-most-slots", ""]) == ("loses-shard", "moves-most-slots")
    with pytest.raises(SpecError) as caught:
        read_consents(["lose-shard", "loses-shard", "nonsense"])
    assert [(p.found, p.hint) for p in caught.value.problems] == [("'lose-shard'", "loses-shard"), ("'nonsense'", "")]
    assert caught.value.exit_code == 2
