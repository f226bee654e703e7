"""Finds defaults, such as a random ID, that differ each time a framework parses a tool's input."""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Iterator, Mapping
from typing import Any

from . import _parameters


def find_generated(signature: inspect.Signature, arguments: dict[str, Any], given: Any) -> str:
    """Return the path of a value that a default factory generated, or "".

    `given` is the model's input, or None if it is unknown. Only a pydantic model knows by itself
    which of its fields were given.
    """
    fields = {name: signature.parameters[name].default for name in arguments}
    return next(_members("", arguments, fields, _omitted(fields, given), given), "")


def _omitted(fields: Mapping[str, Any], given: Any) -> set[str]:
    if not isinstance(given, Mapping):
        return set()
    return {n for n, f in fields.items() if n not in given and getattr(f, "alias", n) not in given}


def _members(
    prefix: str, values: Mapping[str, Any], fields: Mapping[str, Any], omitted: set[str], given: Any
) -> Iterator[str]:
    for name, value in values.items():
        if name in omitted and _varies(fields[name], value, values):
            yield prefix + name
        yield from _walk(prefix + name, value, given.get(name) if isinstance(given, dict) else None)


def _walk(path: str, value: Any, given: Any) -> Iterator[str]:
    if isinstance(value, list | tuple):
        inputs = given if isinstance(given, list) else []
        for i, item in enumerate(value):
            yield from _walk(f"{path}[{i}]", item, inputs[i] if i < len(inputs) else None)
        return
    if isinstance(value, Mapping):
        yield from _members(f"{path}.", value, {}, set(), given)
        return
    if hasattr(value, "model_fields_set"):
        fields = {n: f for n, f in type(value).model_fields.items() if not f.exclude}
        omitted = fields.keys() - value.model_fields_set
    elif dataclasses.is_dataclass(value):
        fields = {field.name: field for field in dataclasses.fields(value)}
        omitted = _omitted(fields, given)
    else:
        return
    yield from _members(f"{path}.", {n: getattr(value, n) for n in fields}, fields, omitted, given)


def _varies(field: Any, value: Any, siblings: Mapping[str, Any]) -> bool:
    factory = getattr(field, "default_factory", None)
    if not callable(factory):
        return False
    takes_data = getattr(field, "default_factory_takes_validated_data", False)
    again = factory(dict(siblings)) if takes_data else factory()
    try:
        return not _parameters.same(_parameters.encode(again), _parameters.encode(value))
    except ValueError:  # a type that only its model can serialize
        return bool(again != value)
