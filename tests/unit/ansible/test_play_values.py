"""Which password and which options count, if the hosts of a play have different variables."""

from itertools import permutations

import pytest
from tests.unit.ansible.conftest import PASSWORD, SmallPlay

from shardwright.errors import PlanError, SpecError
from shardwright.frontends.ansible import members, specs
from shardwright.frontends.ansible.play_values import require_same_options

REAL, DEFAULT = f"real-{PASSWORD}", f"default-{PASSWORD}"
CACHE = ("c1", "c2", "c3")
SPEC = {
    "name": "cache",
    "engine": "valkey",
    "replicas": 0,
    "spread": "none",
    "hosts": {"group": "cache"},
    "security": {"password": {"env": "CACHE_PASSWORD"}},
}
LISTED = SPEC | {"hosts": [{"name": name, "address": f"192.0.2.{name[1]}"} for name in CACHE]}


def play_with(web=DEFAULT, cache=REAL, **more):
    variables = {"web": {"cache_password": web}}
    for name in CACHE:
        variables[name] = {"groups": ["cache"], "ansible_host": f"192.0.2.{name[1]}", "cache_password": cache}
    return SmallPlay(variables, **more)


def loaded(play, spec=SPEC, may_install=True):
    return members.load(play, spec, play.hosts, may_install=may_install).spec


def password(play, spec=SPEC, may_install=True):
    return loaded(play, spec, may_install).security.password.reveal()


def refusal(play, spec=SPEC):
    with pytest.raises(PlanError) as raised:
        loaded(play, spec)
    assert PASSWORD not in str(raised.value)
    return raised.value.message


@pytest.mark.parametrize("spec", [SPEC, LISTED])
def test_the_password_is_that_of_the_clusters_hosts_in_any_order(spec):
    for order in permutations(("web", "c1", "c2")):
        assert password(play_with(hosts=list(order)), spec) == REAL


def test_the_password_of_a_user_is_that_of_the_clusters_hosts():
    spec = SPEC | {"security": {"password": PASSWORD}}
    spec["users"] = {"app": {"role": "app", "password": {"env": "CACHE_PASSWORD"}}}
    (user,) = loaded(play_with(), spec).security.users
    assert user.password.reveal() == REAL


def test_a_password_that_only_another_host_has_is_missing():
    with pytest.raises(SpecError, match="password-env-missing"):
        loaded(play_with(cache=None))


def test_hosts_of_the_cluster_must_agree():
    play = play_with()
    play.variables["c3"]["cache_password"] = DEFAULT
    assert "cache_password of c1 and the variable cache_password of c3" in refusal(play)


def test_the_environment_must_agree_with_the_variables(monkeypatch):
    monkeypatch.setenv("CACHE_PASSWORD", DEFAULT)
    assert "cache_password of c1 and CACHE_PASSWORD in the environment of ansible-playbook" in refusal(play_with())
    assert "the play's environment" in refusal(play_with(environment={"CACHE_PASSWORD": DEFAULT}))
    assert password(play_with(cache=DEFAULT)) == DEFAULT


def test_without_a_variable_the_plays_environment_hides_that_of_the_process(monkeypatch):
    monkeypatch.setenv("CACHE_PASSWORD", DEFAULT)
    assert password(play_with(web=REAL, cache=None)) == DEFAULT
    assert password(play_with(cache=None, environment={"CACHE_PASSWORD": REAL})) == REAL


def test_an_empty_value_contradicts_nothing(monkeypatch):
    monkeypatch.setenv("CACHE_PASSWORD", "")
    assert password(play_with()) == REAL
    monkeypatch.setenv("CACHE_PASSWORD", REAL)
    assert password(play_with(cache="")) == REAL


def test_a_play_without_the_clusters_hosts_logs_in_with_their_password_or_else_its_own():
    assert password(play_with(hosts=["web"]), may_install=False) == REAL
    assert password(play_with(cache=None, hosts=["web"]), may_install=False) == DEFAULT


def test_a_play_without_the_clusters_hosts_installs_no_password_that_is_in_doubt():
    assert "cache_password of web" in refusal(play_with(hosts=["web"]))
    assert password(play_with(web=None, hosts=["web"])) == REAL


def test_a_passwords_command_gets_the_environment_whatever_the_variables_are(monkeypatch):
    monkeypatch.setenv("CACHE_PASSWORD", DEFAULT)
    spec = SPEC | {"security": {"password": {"command": ["printenv", "CACHE_PASSWORD"]}}}
    assert password(play_with(), spec) == DEFAULT


def test_specs_that_differ_in_a_password_name_the_field_but_no_value():
    sources = {"c1": SPEC | {"security": {"password": REAL}}, "c2": SPEC | {"security": {"password": DEFAULT}}}
    with pytest.raises(PlanError, match=r"c1 and c2 .* security\.password") as raised:
        specs.only_one(sources)
    assert PASSWORD not in str(raised.value)


def test_options_must_agree_unless_they_only_say_where_results_go():
    require_same_options({"c1": {"to": "/backups/1"}, "c2": {"to": "/backups/2"}})
    with pytest.raises(PlanError, match=r"c1 and c2 .* delete_data"):
        require_same_options({"c1": {"delete_data": "cache"}, "c2": {"delete_data": None}})
