"""What servers say of their default user, understood; and the commands that change it, which show no password."""

from __future__ import annotations

import hashlib

import pytest

from shardwright.errors import ObservationError
from shardwright.members.security.password_findings import previous_findings, retired_findings, standing_findings
from shardwright.members.security.password_phases import admit_phase, retire_phase, use_phase
from shardwright.model.auth_state import AuthState, Credential
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.model.wire import Command, Reply, ReplyError
from shardwright.server.logins import admit_commands, passwords, retire_commands, standing, use_commands, valid
from shardwright.spec.model import Security

OLD, NEW, OTHER = 'old "ü', "new", "other"
SECURITY = Security(Secret(NEW), previous=Secret(OLD))
RETIRING = Security(Secret(NEW), retired=Secret(OLD))
HERE, THERE = Seat("h1:6379", "h1"), Seat("h2:6379", "h2")


def sha(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def replies(*words: str, require: str = "", auth: str = "", user: str = "") -> list[Reply]:
    """As Redis 7.0 and Valkey 9.1 answer, with another user beside."""
    line = f"user default on sanitize-payload {' '.join(words)} ~* &* +@all"
    lists: list[Reply] = [b"user app on #" + b"0" * 64 + b" ~* &* +@all", line.encode()]
    named = (("requirepass", require), ("masterauth", auth), ("masteruser", user))
    return [lists, *([name.encode(), value.encode()] for name, value in named), [b"master", 0, []]]


@pytest.mark.parametrize(
    ("words", "takes", "unnamed"),
    [
        ([f"#{sha(OLD)}"], {Credential.PREVIOUS}, 0),
        ([f"#{sha(OLD)}", f"#{sha(NEW)}"], {Credential.PASSWORD, Credential.PREVIOUS}, 0),
        ([f"#{sha(NEW)}", f"#{sha(OTHER)}", f"#{sha('x')}"], {Credential.PASSWORD}, 2),
        (["nopass"], {Credential.NOTHING}, 0),
    ],
)
def test_the_passwords_that_a_server_accepts_are_found(words: list[str], takes: set[Credential], unnamed: int) -> None:
    found = standing(replies(*words, require=OLD, auth=NEW, user="default"), SECURITY)
    assert found == AuthState(frozenset(takes), unnamed, replicates=True, user="default", kept=False)


@pytest.mark.parametrize(
    ("user", "password", "replicates", "uses_previous", "kept"),
    [
        ("", NEW, True, False, True),
        ("", OLD, False, True, False),
        ("default", OLD, False, True, False),
        ("app", OLD, False, False, False),
        ("", OTHER, False, False, False),
        ("", "", False, False, False),
    ],
)
def test_the_password_that_a_server_uses_is_recognized(
    user: str, password: str, replicates: bool, uses_previous: bool, kept: bool
) -> None:
    found = standing(replies(f"#{sha(NEW)}", require=password, auth=password, user=user), SECURITY)
    assert found.replicates is replicates
    assert found.uses_previous is uses_previous
    assert found.kept is kept


def test_a_setting_without_a_value_counts_as_empty() -> None:
    answer = replies(f"#{sha(NEW)}")
    answer[3] = [b"masteruser", None]
    assert standing(answer, SECURITY).user == ""


@pytest.mark.parametrize("answer", [[], [ReplyError("NOPERM no")] * 5, [[b"user app on nopass"], [], [], [], []]])
def test_a_server_that_does_not_tell_is_said(answer: list[Reply]) -> None:
    with pytest.raises(ObservationError) as caught:
        standing(answer, SECURITY)
    assert caught.value.code == "passwords-not-told"


def test_no_command_shows_a_password_or_its_hash() -> None:
    now = AuthState(frozenset({Credential.PASSWORD, Credential.RETIRED}), unnamed=1)
    made = [*admit_commands(SECURITY), *use_commands(SECURITY, ""), *retire_commands(RETIRING, now)]
    for hidden in (OLD, NEW, sha(OLD), sha(NEW)):
        assert hidden not in str(made)


def revealed(commands: tuple[Command, ...]) -> list[str]:
    return [" ".join(w.reveal() if isinstance(w, Secret) else str(w) for w in command) for command in commands]


def test_one_password_that_is_left_replaces_all_and_others_are_taken_away_one_by_one() -> None:
    both = frozenset({Credential.PASSWORD, Credential.RETIRED})
    assert revealed(retire_commands(RETIRING, AuthState(both))) == [
        f"ACL SETUSER default resetpass #{sha(NEW)}",
        f"CONFIG SET requirepass {NEW}",
    ]
    assert revealed(retire_commands(RETIRING, AuthState(both, unnamed=1))) == [f"ACL SETUSER default !{sha(OLD)}"]
    opened = AuthState(frozenset({Credential.NOTHING}))
    assert revealed(retire_commands(SECURITY, opened)) == [
        f"ACL SETUSER default #{sha(NEW)} #{sha(OLD)}",
        "CONFIG SET protected-mode yes",
    ]


def test_open_servers_are_given_a_name_first_and_closed_last() -> None:
    only = frozenset({Credential.PASSWORD})
    standings = {HERE: AuthState(frozenset({Credential.NOTHING}), replicates=False), THERE: AuthState(only)}
    assert admit_phase(standings, only) is None
    use, close = use_phase(standings), retire_phase(standings, only)
    assert use is not None
    assert close is not None
    assert [str(s) for s in use.steps] == [
        f"replicate with the password on {HERE} as user default",
        f"replicate with the password on {THERE} as user default",
    ]
    assert [str(s) for s in close.steps] == [f"refuse clients without a password on {HERE}"]


def test_what_is_as_it_should_be_needs_nothing() -> None:
    wanted = valid(SECURITY)
    standings = {HERE: AuthState(wanted), THERE: AuthState(wanted, kept=False)}
    assert (admit_phase(standings, wanted), use_phase(standings), retire_phase(standings, wanted)) == (None,) * 3
    assert list(passwords(RETIRING)) == [Credential.PASSWORD, Credential.RETIRED]


@pytest.mark.parametrize(
    ("retired", "severity"),
    [({HERE: False, THERE: False}, "ok"), ({HERE: True, THERE: False}, "error"), ({HERE: False}, "error")],
)
def test_retired_means_refused_by_every_server(retired: dict[Seat, bool], severity: str) -> None:
    found = list(retired_findings((HERE, THERE), retired, "security"))
    assert [(f.code, f.severity.value) for f in found] == [("password-retired", severity)]


def test_findings_on_open_servers_others_passwords_and_files() -> None:
    standings = {
        HERE: AuthState(frozenset({Credential.NOTHING})),
        THERE: AuthState(frozenset({Credential.PASSWORD}), unnamed=1),
    }
    previous = {HERE: True, THERE: False}
    found = [
        *standing_findings(standings, stale_files=True),
        *previous_findings((HERE, THERE), previous, "security"),
    ]
    assert {(f.code, f.severity.value, f.subject) for f in found} == {
        ("password-previous", "error", "h2:6379"),
        ("password-open", "error", "h1:6379"),
        ("password-unnamed", "warning", "h2:6379"),
        ("password-files", "warning", "files"),
    }
