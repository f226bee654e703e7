"""Converts a function's arguments to JSON, and an approver's suggestion back.

An action has two forms. Its *arguments* are any JSON object. Its *parameters* are what policies
read: JSON without null members, fractions, large integers or reserved names. The server and the
TypeScript SDK convert by the same rules.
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
_MAX_BYTES = 1 << 20
_MAX_DEPTH = 256
_MAX_EXPONENT = 308  # of the numbers that the server can convert for policies
_MAX_DIGITS = 4096
_RESERVED = ("approval", "chain_depth", "purpose", "root_human")  # the ledger's own context keys


def escape(argument: str) -> str:
    """Return the name of an argument's parameter.

    A reserved name gets a trailing underscore. So does one that already looks escaped, so that two
    arguments never share a parameter.
    """
    return f"{argument}_" if argument.rstrip("_") in _RESERVED else argument


def escape_names(arguments: Mapping[str, Any]) -> dict[str, Any]:
    return {escape(name): value for name, value in arguments.items()}


def unescape_names(members: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of an object that uses the names that policies read.

    An object with a reserved name cannot be one of those, so its names stay as they are.
    """
    if any(name in members for name in _RESERVED):
        return members
    return {k if escape(k) == k else k[:-1]: v for k, v in members.items()}


def to_parameters(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return the parameters of encoded arguments."""
    return escape_names(_plain(arguments))


def _plain(value: Any) -> Any:
    if isinstance(value, dict):
        return {k: _plain(v) for k, v in value.items() if v is not None}
    if isinstance(value, list):
        return [_plain(item) for item in value]
    if isinstance(value, float):
        # RFC 8785 writes the shortest digits, with an exponent only outside this range.
        exact = Decimal(repr(value))
        return f"{exact:f}".removesuffix(".0") if -7 < exact.adjusted() < 21 else f"{exact:e}"
    return str(value) if isinstance(value, int) and abs(value) > _MAX_INTEGER else value


def dumps(arguments: Mapping[str, Any]) -> str:
    """Return the JSON text of encoded arguments."""
    text = json.dumps(arguments, ensure_ascii=False, separators=(",", ":"))
    try:
        size = len(text.encode())
    except UnicodeEncodeError:
        raise InvalidRequestError("parameters have text that is not valid Unicode") from None
    if size > _MAX_BYTES:
        raise InvalidRequestError(
            f"parameters have {size} bytes as JSON, and the limit is {_MAX_BYTES}; pass a "
            "reference to the data, or list the argument in exclude"
        )
    return text


def loads(text: str) -> dict[str, Any]:
    """Parse arguments into the form of `encode`. A number that a float would round stays text."""

    def fraction(literal: str) -> Any:
        number = float(literal)
        try:
            exact = Decimal(repr(number)) == Decimal(literal)
        except ArithmeticError:
            exact = False
        return _number(number, "") if exact else literal

    def integer(literal: str) -> Any:
        return int(literal) if len(literal.lstrip("-")) <= _MAX_EXPONENT else literal

    arguments: dict[str, Any] = json.loads(text, parse_float=fraction, parse_int=integer)
    return arguments


def encode(value: Any, path: str = "parameters", depth: int = 0) -> Any:
    """Return the JSON form of a value."""
    if isinstance(value, Enum):
        return encode(value.value, path, depth)
    if value is None or isinstance(value, bool | str):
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
        raise InvalidRequestError(f"{path:.100} is nested more than {_MAX_DEPTH} levels deep")
    if not isinstance(value, Mapping):
        return [encode(item, f"{path}[{i}]", depth + 1) for i, item in enumerate(value)]
    if not all(isinstance(name, str) for name in value):
        raise InvalidRequestError(f"{path} has a key that is not a string")
    return {k: encode(v, f"{path}.{k}", depth + 1) for k, v in value.items()}


def same(a: Any, b: Any) -> bool:
    """Compare two JSON values. Unlike ==, this tells True from 1."""
    return json.dumps(a, sort_keys=True) == json.dumps(b, sort_keys=True)


def _number(value: int | float | Decimal, path: str) -> int | float | str:
    exact = Decimal(float.__repr__(value) if isinstance(value, float) else value)
    if not exact.is_finite() or abs(exact.adjusted()) >= _MAX_DIGITS:
        raise InvalidRequestError(f"{path} must be a finite number of at most {_MAX_DIGITS} digits")
    if -_MAX_INTEGER <= exact <= _MAX_INTEGER and exact == math.floor(exact):
        return int(exact)
    if isinstance(value, float):
        return float(value)
    if isinstance(value, int) and exact.adjusted() < _MAX_EXPONENT:
        return int(value)
    return f"{exact:f}"  # as a number, Decimal("1.50") would reach policies as "1.5"


def decode(value: Any, hint: Any, old: Any) -> Any:
    """Convert a suggested value to the annotated type, or else to the type of the `old` value.

    `value` is None for a removed member too. Raise ValueError if no conversion keeps the value.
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
            if _equivalent(option, value):
                return option
    elif hint is Any or hint is object or not isinstance(origin or hint, type):
        return value if old is None or value is None else decode(value, type(old), old)
    else:
        try:
            return _convert(value, origin or hint, args, old)
        except (TypeError, ArithmeticError, NameError):
            pass
    raise ValueError(f"{json.dumps(value):.80} is not a valid {getattr(hint, '__name__', hint)}")


def _convert(value: Any, kind: Any, args: tuple[Any, ...], old: Any) -> Any:
    if value is None and kind is type(None):
        return None
    if kind in (float, Decimal) and type(value) in (int, float, str):
        number = kind(str(value))
        if math.isfinite(number) and Decimal(str(number)) == Decimal(str(value)):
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
    if not _equivalent(result, value) or (isinstance(result, str) and not isinstance(value, str)):
        raise TypeError
    return result


def _equivalent(result: Any, value: Any) -> bool:
    """Whether policies read a converted value as they read the suggested one."""
    return same(_plain(encode(result)), _plain(value))
