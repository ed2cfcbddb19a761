"""`frozen` against the standard library: each test runs with both, and expects the same."""

import copy
import inspect
import pickle
import pkgutil
from dataclasses import FrozenInstanceError, dataclass, field, fields, is_dataclass, replace
from importlib import import_module

import pytest

import shardwright
from shardwright.model.frozen import frozen
from shardwright.model.slots import SlotSet


@pytest.fixture(params=[frozen, dataclass(frozen=True, slots=True)], ids=["frozen", "dataclass"])
def decorator(request):
    return request.param


@pytest.fixture
def server(decorator):
    @decorator
    class Server:
        host: str
        port: int = 6379
        tags: list = field(default_factory=list, compare=False)
        password: str = field(default="", repr=False, kw_only=True)

        def __post_init__(self):
            if self.port < 0:
                raise ValueError("port")

    return Server


def test_arguments_and_defaults(server):
    assert [*inspect.signature(server).parameters] == ["host", "port", "tags", "password"]
    assert server("a").port == 6379
    assert server("a", 1, password="x").password == "x"
    assert server("a").tags == []
    assert server("a").tags is not server("a").tags
    assert replace(server("a"), port=1) == server(host="a", port=1)


@pytest.mark.parametrize("arguments", [(), ("a", 1, [], "password by position")])
def test_wrong_arguments_are_rejected(server, arguments):
    with pytest.raises(TypeError, match=r"Server\.__init__"):
        server(*arguments)


def test_a_value_checks_itself(server):
    with pytest.raises(ValueError, match="port"):
        server("a", -1)


def test_a_value_can_not_be_changed(server):
    value = server("a")
    with pytest.raises(FrozenInstanceError):
        value.port = 1
    with pytest.raises(FrozenInstanceError):
        del value.port
    assert not hasattr(value, "__dict__")


def test_only_compared_fields_count(server):
    assert server("a", tags=[1]) == server("a", tags=[2])
    assert server("a") != server("a", password="x")
    assert server("a") != ("a", 6379, "")
    assert hash(server("a", tags=[1])) == hash(("a", 6379, ""))


def test_hidden_fields_are_not_shown(server):
    assert repr(server("a", password="x")).endswith("Server(host='a', port=6379, tags=[])")


def test_a_subclass_has_all_fields_and_equals_only_its_own_kind(decorator):
    @decorator
    class Step:
        node: str

    @decorator
    class Stop(Step):
        pass

    @decorator
    class Move(Step):
        slot: int = 0

    assert Stop("a") != Step("a")
    assert hash(Stop("a")) == hash(("a",))
    assert Move("a", 1) != Move("b", 1)
    assert Move.__match_args__ == ("node", "slot")
    assert [*inspect.signature(Step).parameters] == ["node"]


def test_own_methods_stay(decorator):
    @decorator
    class Masked:
        def __repr__(self):
            return "***"

    assert repr(Masked()) == "***"
    assert Masked() == Masked()


def test_copies_are_equal(server):
    original = server("a", 1, [2], password="x")
    assert copy.deepcopy(original) == original
    assert copy.deepcopy(original).tags == [2]
    assert pickle.loads(pickle.dumps(SlotSet.parse("1-5"))) == SlotSet.parse("1-5")


def test_each_of_our_values_can_be_made():
    """A mistake in the fields of a class would otherwise show only when a run first needs that class."""
    checked = set()
    for module in pkgutil.walk_packages(shardwright.__path__, "shardwright."):
        # The front ends patch this process for gevent, or need Ansible.
        if module.name.split(".")[1] in ("frontends", "hosts", "deploys", "facts", "inventory"):
            continue
        for value_type in vars(import_module(module.name)).values():
            is_value = isinstance(value_type, type) and is_dataclass(value_type) and "__slots__" in vars(value_type)
            if is_value and value_type not in checked:
                names = {one.name for one in fields(value_type) if one.init}
                assert inspect.signature(value_type).parameters.keys() == names, value_type
                checked.add(value_type)
    assert len(checked) > 400
