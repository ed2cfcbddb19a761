"""The note about `backup.schedule` has only options that `backup schedule` accepts."""

import shlex
from dataclasses import replace

import pytest

from shardwright.app.environment import read
from shardwright.frontends.ansible.unused_fields import schedule_note
from shardwright.model.option_words import DEPLOY_LINE

SPEC = {
    "name": "noted",
    "mode": "standalone",
    "engine": "bundled",
    "hosts": [{"name": "a", "address": "127.0.0.1", "connect": "@local"}],
    "backup": {"to": "/backups"},
}


@pytest.mark.parametrize(
    ("of_play", "of_note"),
    [
        ("--ask-vault-pass", "--vault-password-file VAULT_PASSWORD_FILE"),
        ("--ask-pass", "--connection-password-file LOGIN_PASSWORD_FILE"),
        ("--become --ask-become-pass", "--become --become-password-file BECOME_PASSWORD_FILE"),
        ("--vault-id live@prompt --vault-id old@file", "--vault-id live@VAULT_PASSWORD_FILE --vault-id old@file"),
        ("--extra-vars name=noted --extra-vars group=cache", "--extra-vars @PLAY_VARIABLES.yml"),
        ("--extra-vars @vars.yml --remote-user prompt", "--extra-vars @vars.yml --remote-user prompt"),
    ],
)
def test_files_take_the_place_of_prompts_and_typed_values(of_play, of_note):
    environment = replace(read(SPEC, passwords=False), ansible_options=lambda: tuple(shlex.split(of_play)))
    assert f"  shardwright backup schedule {of_note} --out units  " in schedule_note(environment)


def test_the_options_of_a_play_are_found_only_for_a_text_with_a_command():
    calls = []
    environment = replace(read(SPEC, passwords=False), ansible_options=lambda: calls.append(1) or ("--become",))
    assert (environment.worded("restart cache-1"), calls) == ("restart cache-1", [])
    assert environment.worded(DEPLOY_LINE) == "shardwright deploy --become"
