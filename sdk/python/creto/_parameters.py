"""Converts arguments to an action's parameters, and an approver's parameters back.

Parameters are JSON without null, fractions or large integers. The TypeScript SDK and `creto mcp`
use the same rules.
"""

from __future__ import annotations

import dataclasses
import json
import math
import types
import typing
from collections.abc import Mapping
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal, Union
from uuid import UUID

from .errors import InvalidRequestError

_MAX_INTEGER = 2**53 - 1
_MAX_DEPTH = 6
_MAX_DIGITS = 4096
_RESERVED = ("approval", "chain_depth", "purpose", "root_human")  # the ledger's own context keys


def escape(argument: str) -> str:
    """Return the name of an argument's parameter.

    A reserved name gets a trailing underscore. So does one that already looks escaped, so that two
    arguments never share a parameter.
    """
    return f"{argument}_" if argument.rstrip("_") in _RESERVED else argument


def encode(value: Any, path: str = "parameters", depth: int = 0) -> Any:
    """Return the JSON form of a value."""
    if isinstance(value, Enum):
        return encode(value.value, path, depth)
    if isinstance(value, bool | str):
        return value
    if isinstance(value, int | float | Decimal):
        return _number(value, path)
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, UUID):
        return str(value)
    if not isinstance(value, type):
        if dataclasses.is_dataclass(value):
            value = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        elif hasattr(value, "model_dump"):
            return encode(value.model_dump(mode="json", by_alias=True), path, depth)
    if not isinstance(value, Mapping | list | tuple):
        raise InvalidRequestError(
            f"{path} has the type {type(value).__name__}, which approvers cannot be shown; "
            "convert it, or list the argument in exclude"
        )
    if depth == _MAX_DEPTH:
        raise InvalidRequestError(f"{path} is nested more than {_MAX_DEPTH} levels deep")
    if not isinstance(value, Mapping):
        return [encode(item, f"{path}[{i}]", depth + 1) for i, item in enumerate(value)]
    if not all(isinstance(name, str) for name in value):
        raise InvalidRequestError(f"{path} has a key that is not a string")
    return {k: encode(v, f"{path}.{k}", depth + 1) for k, v in value.items() if v is not None}


def same(a: Any, b: Any) -> bool:
    """Compare two JSON values. Unlike ==, this tells True from 1."""
    return json.dumps(a, sort_keys=True) == json.dumps(b, sort_keys=True)


def _number(value: int | float | Decimal, path: str) -> int | str:
    exact = Decimal(float.__repr__(value) if isinstance(value, float) else value)
    if not exact.is_finite() or abs(exact.adjusted()) >= _MAX_DIGITS:
        raise InvalidRequestError(f"{path} must be a finite number of at most {_MAX_DIGITS} digits")
    if -_MAX_INTEGER <= exact <= _MAX_INTEGER and exact == math.floor(exact):
        return int(exact)
    if not isinstance(value, float):
        return f"{exact:f}"
    # RFC 8785 writes the shortest digits, with an exponent only outside this range.
    return f"{exact:f}".removesuffix(".0") if -7 < exact.adjusted() < 21 else f"{exact:e}"


def decode(value: Any, hint: Any, old: Any) -> Any:
    """Convert a suggested value to the annotated type, or else to the type of the `old` value.

    `value` is None for a removed member. Raise ValueError if no conversion keeps the value.
    """
    origin, args = typing.get_origin(hint), typing.get_args(hint)
    if old is not None and value is not None and same(encode(old), value):
        return old
    if origin is Annotated:
        return decode(value, args[0], old)
    if origin in (Union, types.UnionType):
        for option in sorted(args, key=lambda option: option is not type(old)):
            try:
                return decode(value, option, old)
            except ValueError:
                continue
    elif origin is Literal:
        for option in args:
            if same(None if option is None else encode(option), value):
                return option
    elif hint is Any or hint is object or not isinstance(origin or hint, type):
        return value if old is None else decode(value, type(old), old)
    else:
        try:
            return _convert(value, origin or hint, args, old)
        except (TypeError, ArithmeticError, NameError):
            pass
    raise ValueError(f"{json.dumps(value):.80} is not a valid {getattr(hint, '__name__', hint)}")


def _convert(value: Any, kind: Any, args: tuple[Any, ...], old: Any) -> Any:
    if value is None and kind is type(None):
        return None
    if kind in (float, Decimal) and type(value) in (int, str):
        number = kind(value)
        if math.isfinite(number) and Decimal(str(number)) == Decimal(value):
            return number
        raise TypeError
    if typing.is_typeddict(kind):
        kind = dict
    if isinstance(value, list) and (issubclass(list, kind) or kind is tuple):
        olds = old if isinstance(old, list | tuple) and old else [None]
        fixed = kind is tuple and args and args[-1] is not Ellipsis
        hints = args if fixed else (args[0] if args else Any,) * len(value)
        items = [
            decode(item, hint, olds[min(i, len(olds) - 1)])
            for i, (item, hint) in enumerate(zip(value, hints, strict=True))
        ]
        return tuple(items) if kind is tuple else items
    if isinstance(value, dict) and issubclass(dict, kind):
        members = old if isinstance(old, Mapping) else {}
        return {k: decode(v, args[1] if args else Any, members.get(k)) for k, v in value.items()}
    if isinstance(value, dict) and isinstance(kind, type) and dataclasses.is_dataclass(kind):
        fields = typing.get_type_hints(kind)
        names = [field.name for field in dataclasses.fields(kind) if field.init]
        result: Any = kind(
            **{n: decode(value.get(n), fields[n], getattr(old, n, None)) for n in names}
        )
    elif hasattr(kind, "model_validate_json"):
        result = kind.model_validate_json(json.dumps(value))
    elif issubclass(kind, date | time):
        return kind.fromisoformat(str(value).replace("Z", "+00:00"))
    elif issubclass(kind, Enum | int | str) or (kind is UUID and isinstance(value, str)):
        result = kind(value)
    else:
        raise TypeError
    if not same(encode(result), value):
        raise TypeError
    return result
