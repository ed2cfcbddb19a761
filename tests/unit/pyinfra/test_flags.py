"""We read pyinfra's command line as pyinfra does, or not at all."""

import re
import subprocess

import pytest
from tests.kit.projects.environments import PYINFRA

from shardwright.frontends.pyinfra.flags import Flags, read_flags


def test_each_option_in_the_help_of_pyinfra_takes_as_many_words_here():
    text = subprocess.run([PYINFRA, "--help"], capture_output=True, text=True, timeout=120, check=True).stdout
    options = re.findall(r"^  (-[\w-]+(?:, -[\w-]+)*)( [A-Z]+\b)?", text, re.MULTILINE)
    assert len(options) > 30
    for names, value in options:
        for name in set(names.split(", ")) - {"-h", "--help", "--support", "--version"}:
            flags = read_flags([name, *value.split(), "inventory.py", "deploy.py"])
            assert (flags.inventory, flags.operations) == ("inventory.py", ("deploy.py",)), name


def test_values_and_words_after_two_dashes_are_no_flags():
    words = ["--password", "--dry", "hosts.py", "--limit=a=b", "--limit", "c", "exec", "--json", "--", "ls", "--serial"]
    assert read_flags(words) == Flags("hosts.py", ("exec", "ls", "--serial"), {"--json"}, ("a=b", "c"), ())


@pytest.mark.parametrize("word", ["--dry-run", "--dry=secret", "--no-dry", "-n", "-psecret", "--token=secret"])
def test_an_unknown_option_is_not_guessed_and_its_value_is_not_shown(word):
    with pytest.raises(ValueError, match="without the option -") as error:
        read_flags(["inventory.py", "deploy.py", word])
    assert "secret" not in str(error.value)
