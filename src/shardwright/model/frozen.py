"""`frozen`: the decorator of our values. It gives what ``dataclass(frozen=True, slots=True)`` gives, at less cost.

`dataclass` compiles six methods for each class when its module is imported. A deploy imports hundreds of values, and
that took more of its processor time than anything else. Here all values share five of these methods, and ``__init__``
is compiled when it is first used. The result is still a dataclass: `field`, `fields` and `replace` work.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import MISSING, FrozenInstanceError, dataclass, field, fields
from operator import attrgetter
from typing import Any, NoReturn, TypeVar, dataclass_transform

T = TypeVar("T")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen(cls: type[T]) -> type[T]:
    """Make a dataclass with slots that can't be changed. Its own ``__eq__``, ``__hash__`` and ``__repr__`` stay."""
    value_type: Any = dataclass(cls, slots=True, init=False, repr=False, eq=False)
    compared_values = _getter([one.name for one in fields(value_type) if one.compare])

    def equals(self: T, other: object) -> Any:
        if other.__class__ is not self.__class__:
            return NotImplemented
        return compared_values(self) == compared_values(other)

    methods = {
        "__init__": _InitOnFirstUse(value_type),
        "__eq__": equals,
        "__hash__": lambda self: hash(compared_values(self)),
        "__repr__": _represent,
        "__setattr__": _refuse_change,
        "__delattr__": _refuse_change,
        "__getstate__": _get_state,
        "__setstate__": _set_state,
    }
    for name, method in methods.items():
        if name not in vars(value_type):
            setattr(value_type, name, method)
    return value_type  # type: ignore[no-any-return]


def _getter(names: Sequence[str]) -> Callable[[object], tuple[object, ...]]:
    # attrgetter is faster, but gives a tuple only for several names.
    if len(names) > 1:
        return attrgetter(*names)
    return lambda value: tuple([getattr(value, name) for name in names])


def _represent(self: Any) -> str:
    shown = [f"{one.name}={getattr(self, one.name)!r}" for one in fields(self) if one.repr]
    return f"{type(self).__qualname__}({', '.join(shown)})"


def _refuse_change(self: object, name: str, _value: object = None) -> NoReturn:
    raise FrozenInstanceError(f"cannot change {name!r} of a {type(self).__name__}")


def _get_state(self: Any) -> list[object]:
    return [getattr(self, one.name) for one in fields(self)]


def _set_state(self: Any, state: Sequence[object]) -> None:
    for one, value in zip(fields(self), state, strict=True):
        object.__setattr__(self, one.name, value)


class _InitOnFirstUse:
    """Stands for ``__init__`` until somebody looks it up, and then replaces itself."""

    def __init__(self, value_type: Any) -> None:
        self._value_type = value_type

    def __get__(self, instance: object, owner: type) -> Any:
        init = _compile_init(self._value_type)
        self._value_type.__init__ = init
        return init.__get__(instance, owner)


def _compile_init(value_type: Any) -> Any:
    """``__init__`` with one parameter for each field. A general one with ``*args`` would slow down every plan."""
    names: dict[str, Any] = {"_set": object.__setattr__, "_unset": MISSING}
    positional, by_keyword, body = ["self"], [], []
    for one in fields(value_type):
        parameter = value = one.name
        if one.default is not MISSING:
            names[f"_default_{one.name}"] = one.default
            parameter += f"=_default_{one.name}"
        elif one.default_factory is not MISSING:
            names[f"_make_{one.name}"] = one.default_factory
            parameter += "=_unset"
            value = f"_make_{one.name}() if {one.name} is _unset else {one.name}"
        if not one.init:
            raise TypeError(f"{value_type.__name__}.{one.name} has init=False; use dataclass for this class")
        if one.kw_only:
            by_keyword.append(parameter)
        else:
            positional.append(parameter)
        body.append(f"_set(self, {one.name!r}, {value})")
    if hasattr(value_type, "__post_init__"):
        body.append("self.__post_init__()")
    parameters = [*positional, "*", *by_keyword] if by_keyword else positional
    exec(f"def __init__({', '.join(parameters)}): {'; '.join(body) or 'pass'}", names)  # noqa: S102 - only our field names
    init = names["__init__"]
    init.__qualname__ = f"{value_type.__qualname__}.__init__"
    return init
