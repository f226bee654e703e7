"""The addenda in approval evidence: texts, names and arguments, and their erasure (docs/formats.md, 9)."""

from __future__ import annotations

import json
from typing import Any

from .approval_request import Request
from .evidence import Entry, Mismatch, require
from .text import has_mask, id_text

_ARGUMENTS_CLASS = 4


class JSONNumber(str):
    """A JSON number as it was written."""


def _canonical(value: Any) -> str:
    if isinstance(value, dict):
        names = sorted(value, key=lambda name: name.encode("utf-16-be"))
        return "{" + ",".join(f"{_canonical(name)}:{_canonical(value[name])}" for name in names) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(_canonical, value)) + "]"
    return value if isinstance(value, JSONNumber) else json.dumps(value, ensure_ascii=False, allow_nan=False)


def require_canonical(data: bytes, entry: Entry) -> None:
    try:
        value = json.loads(data.decode(), parse_int=JSONNumber, parse_float=JSONNumber)
        canonical = isinstance(value, dict) and _canonical(value).encode() == data
    except (ValueError, RecursionError):
        canonical = False
    require(canonical, f"the arguments in {entry} are not canonical JSON")


def _erasures(request: Request, entry: Entry) -> list[Entry]:
    """Return the entries that erase a leaf's addenda."""
    event, later = entry.proof.event.data if entry.proof.event else b"", [e for e in request.entries if e.index > entry.index]
    return [
        e
        for e in later
        if (e.kind == "identity.erase" and e.body.index == entry.index)
        or (e.kind == "admin.erase.subject" and (e.body.subject in event or e.body.subject == entry.delegation[0]))
        or (e.kind == "system.erased.leaves" and entry.index in e.body.indices)
        or e.kind == "admin.erase.tenant"
    ]


def _series(request: Request) -> list[Entry]:
    """Return the request and those that `supersedes` links to it."""
    series, others = [request.entry], request.of("approval.request")
    for member in series:
        series += [e for e in others if e not in series and (member.body.supersedes == e.index or e.body.supersedes == member.index)]
    return series


def _explain(request: Request, entry: Entry, *, with_request: bool = False) -> str:
    """Say why an addendum is missing: "erased", "lost", or "" if nothing explains it.

    with_request: the erasure of an erasable request also covers the addendum.
    """
    found = _erasures(request, entry)
    if with_request and request.action.arguments:
        series = _series(request)
        if through := [e for member in series for e in _erasures(request, member)]:
            found += through + series
        if request.allowed:
            found += [e for e in request.of("admin.retention.set") if any(c.kind == _ARGUMENTS_CLASS for c in e.body.classes)]
    restores = [] if found else [e for e in request.of("system.tenant.restored") if e.index > entry.index]
    for e in found + restores:
        e.used = True
    return "erased" if found else "lost" if restores else ""


def take_masked(entry: Entry, item: Any) -> None:
    """Fill in entry.masked. Each copy must have a mask, and replace an addendum that the entry lacks."""
    arguments = reason = b""
    if entry.kind == "approval.request":
        arguments, reason = entry.body.action.arguments, entry.body.reason
    elif entry.kind == "approval.decide":
        arguments = entry.body.arguments
    for digest, copy in ((arguments, item.masked_arguments), (reason, item.masked_reason)):
        if copy:
            require(digest and digest not in entry.texts and has_mask(copy), f"{entry} has a masked copy that replaces nothing")
            entry.masked[digest] = copy
    if item.masked_arguments:
        require_canonical(item.masked_arguments, entry)


def check_texts(request: Request) -> None:
    """Step texts, for the addenda that are missing."""
    kinds = ("approval.request", "budget.request", "approval.vote", "approval.decide", "approval.comment", "approval.review", "workload.job")
    for e in request.of(*kinds):
        for name in ("reason", "memory", "text", "claims"):
            if (digest := getattr(e.body, name, b"")) and digest not in e.texts and digest not in e.masked:
                covered = e.kind in ("approval.request", "approval.comment") or (e.kind == "approval.decide" and e.body.arguments)
                require(_explain(request, e, with_request=bool(covered)), f"a text of {e} is missing, and no erasure covers it")


def check_identities(request: Request) -> None:
    """Step identities. It fills in request.people."""
    for who in dict.fromkeys(request.actors()):
        entry, kind = request.registration(who)
        entry.used = True
        person: dict[str, Any] = {"id": id_text(who), "type": kind}
        for data in entry.texts.values():
            try:
                person["name"] = json.loads(data.decode())["name"] + ""
            except (ValueError, LookupError, TypeError, RecursionError):
                raise Mismatch(f"the addendum of {entry} is not a name") from None
        if entry.leaf.addenda and not entry.texts:
            person["name_state"] = _explain(request, entry) or "withheld"
        request.people[who] = person
    registrations = request.of("identity.register", "access.agent", "access.person", "access.scim_user", "delegation.subagent")
    provider_data = any(_has_more_than_name(data) for e in registrations for data in e.texts.values())
    require(bool(request.file.provider_data) == provider_data, "the file misstates whether its names come with the identity provider's data")


def _has_more_than_name(addendum: bytes) -> bool:
    try:
        return list(json.loads(addendum.decode())) != ["name"]
    except (ValueError, TypeError, RecursionError):
        return True


def check_arguments(request: Request) -> str:
    """Step arguments. It sets request.parameters, and returns why they are missing, if they are."""
    request.parameters = request.entry.texts.get(request.action.arguments)
    masked = request.action.arguments in request.entry.masked
    if request.parameters is None and not masked:
        gone = _explain(request, request.entry, with_request=True)
        require(gone, "the arguments are missing, and no erasure covers them")
        return gone
    if request.parameters is not None:
        require_canonical(request.parameters, request.entry)
    for e in request.of("approval.decide"):
        if e.body.arguments in e.texts:
            require_canonical(e.texts[e.body.arguments], e)
        elif e.body.arguments and e.body.arguments not in e.masked:
            require(_explain(request, e, with_request=True), f"the suggested arguments of {e} are missing, and no erasure covers them")
    return "masked" if masked else ""
