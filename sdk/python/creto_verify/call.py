"""The evidence of a model call (docs/formats.md, 8 and 9)."""

from __future__ import annotations

import json
from typing import Any

from .asked import Asked
from .errors import DecodeError
from .evidence import Entry, Evidence, require
from .prices import Book, amount_text
from .report import Report
from .text import id_text, time_text
from .trust import Trust

MAGIC = b"creto-call/v1\n"
MAX_FILE = 16 << 20
_SETTLE, _RESOLVED = "inference.settle", "system.inference.resolved"
_BASIS = {
    "settled": "the gateway signed these token counts, and the ledger charged their price in the book",
    "resolved": "an admin or billing clerk stated the usage, and the ledger charged its price in the book or the hold",
    "unbilled": "the gateway reported no usage, and the ledger charged nothing",
    "unused": "the gateway reported that no call used this spare reservation",
}


def check(report: Report, data: bytes, trust: Trust, asked: Asked) -> None:
    """Run every step. Raises StepError, or DecodeError for the step file."""
    evidence = Evidence(report, data, trust, asked)
    file = evidence.content
    if len(file.names) > 16 or len(file.holds) > 16 or any(len(n.name.encode()) > 256 for n in file.names):
        raise DecodeError("call evidence has at most 16 holds, and 16 names of at most 256 bytes")
    report.passed("file", f"the evidence of a model call, {len(data)} bytes; the checksum matches")
    with evidence.step("reservation", "the gateway's signature, the delegation chain, inclusion and the checkpoint are valid"):
        call = evidence.prove(file.reservation, index=asked.index, last=not file.settlement)
        require(call.kind == "inference.reserve" and call.gateway, f"{call} is not a reservation")
        call.require_links()
    with evidence.step("book", "the price book has the hash and currency in the reservation"):
        book = Book(file.book, call.body.book)
        require(book.currency == call.body.currency, f"the price book is in {book.currency}, but the reservation in {call.body.currency}")

    end, hold = None, (call.body.max_cost, call.body.bounds)
    if file.settlement or file.resolution or file.holds:
        with evidence.step("settlement", "the settlement is in the log and belongs to this call"):
            require(
                file.settlement and (file.resolution or not file.holds),
                "the file has a resolution without its proof, or holds without a resolution",
            )
            end = _settlement(call, evidence.prove(file.settlement, file.resolution, last=True))
            for proof in file.holds:
                entry = _settlement(call, evidence.prove(proof))
                smaller = _lower(hold, entry.body)
                require(entry.kind == _SETTLE and smaller != hold, f"{entry} does not shrink the hold")
                hold = smaller
    else:
        report.skipped("settlement", "the file has no settlement")
    if end is None or end.body.unresolved:
        report.skipped("cost", "the usage is unknown")
    else:
        with evidence.step("cost", "the amount charged follows from the price book or the hold", recomputes=True):
            _check_cost(call.body, end, book, hold)
    for name, digest in (("request", asked.request), ("response", asked.response)):
        if digest is not None:
            with evidence.step(name, f"the {name} matches the digest that the gateway signed"):
                require(end and end.kind == _SETTLE and getattr(end.body, name) == digest, f"the gateway signed no such {name} with this salt")
    _summarize(evidence, call, end, book)
    evidence.conclude(call, end or call)


def _settlement(call: Entry, end: Entry) -> Entry:
    """Check that a settlement or resolution belongs to a call."""
    require(end.kind in (_SETTLE, _RESOLVED), f"{end} is not a settlement")
    a, b = call.leaf, end.leaf
    same = (a.agent, a.link_id, a.account) == (b.agent, b.link_id, b.account)
    require(same and end.index > call.index and end.body.call == call.index, f"{end} does not belong to call {call.index}")
    require(end.kind == _RESOLVED or (b.token, end.gateway) == (a.token, call.gateway), f"{end} has another token or gateway than the reservation")
    stated = [*end.body.quantities.items(), (f"cost_{call.body.currency.lower()}", end.body.cost)]
    require(sorted(pair for pair in stated if pair[1]) == list(b.quantities), f"{end} charges other amounts than its body states")
    return end


def _lower(hold: tuple[int, dict[str, int]], body: Any) -> tuple[int, dict[str, int]]:
    cost, bounds = hold
    return min(cost, body.hold_cost or cost), {meter: min(n, body.hold_bounds.get(meter, n)) for meter, n in bounds.items()}


def _check_cost(reserved: Any, end: Entry, book: Book, hold: tuple[int, dict[str, int]]) -> None:
    body = end.body
    provider, model = body.dimensions.get("provider", ""), body.dimensions.get("model", "")
    named = model == reserved.model or (model and body.dimensions.get("requested_model") == reserved.model)
    require(
        not body.quantities or (named and provider == reserved.provider),
        f"the call was reserved for {reserved.model!r}, but priced as {model!r} of {provider!r}",
    )
    held = {meter: hold[1].get(meter, 0) for meter in ("llm_tokens_input", "llm_tokens_output")}
    if end.kind == _RESOLVED and (body.cost, body.quantities) == (hold[0], held):
        return
    if body.items:
        meters = {meter for part in (body, *body.items) for meter in part.quantities}
        adds_up = all(sum(item.quantities.get(meter, 0) for item in body.items) == body.quantities.get(meter, 0) for meter in meters)
        require(adds_up and sum(item.cost for item in body.items) == body.cost, "the items do not add up to the settlement")
        require(all(item.dimensions.get("provider", "") == reserved.provider for item in body.items), "an item is priced for another provider")
    for item in body.items or [body]:
        if (price := book.cost(item.quantities, item.dimensions)) != item.cost:
            charged, computed = (amount_text(n, book.currency) for n in (item.cost, price))
            raise DecodeError(f"the ledger charged {charged} {book.currency}, but the price book gives {computed}")


def _status(end: Entry | None) -> str:
    if end is None:
        return "open"
    if end.kind == _RESOLVED:
        return "resolved"
    return "unresolved" if end.body.unresolved else "unused" if end.body.unused else "settled" if end.body.quantities else "unbilled"


def _guardrails(end: Entry | None) -> list[dict[str, object]]:
    """Return the verdicts that the gateway signed. An administrator chooses the dimensions of a resolution."""
    found: list[dict[str, object]] = []
    dimensions = end.body.dimensions if end and end.kind != _RESOLVED else {}
    for dimension in ("guardrail", "bedrock_guardrail"):
        name, _, verdict = dimensions.get(dimension, "").rpartition(":")
        if name:
            found.append({"name": name, "verdict": verdict, **({"bedrock": True} if dimension != "guardrail" else {})})
    return found


def _summarize(evidence: Evidence, call: Entry, end: Entry | None, book: Book) -> None:
    report, reserved, status = evidence.report, call.body, _status(end)
    names = {id_text(n.id): n.name for n in evidence.content.names}
    chain = [id_text(one) for one in call.delegation]
    s = {
        "id": str(call.index),
        "status": status,
        "reserved": time_text(call.time),
        "agent": chain[-1],
        "chain": chain if call.proof.links else [],
        "gateway": id_text(call.gateway),
        "deployment": reserved.deployment,
        "provider": reserved.provider,
        "model": reserved.model,
        "tokens": {meter: str(n) for meter, n in sorted(end.body.quantities.items())} if end else {},
        "dimensions": end.body.dimensions if end else {},
        "currency": book.currency,
        "max_cost": amount_text(reserved.max_cost, book.currency),
        "cost": amount_text(end.body.cost, book.currency) if end and status in _BASIS else "",
        "spare": bool(reserved.spare),
        "guardrails": _guardrails(end),
        "book": book.id,
        "book_sha256": reserved.book.hex(),
        "unverified_names": names,
    }
    report.summary = {key: value for key, value in s.items() if value}
    people = [f"{one} ({json.dumps(names[one], ensure_ascii=False)}, name unverified)" if one in names else one for one in chain]
    billed = [item.dimensions.get("model", "") for item in end.body.items or [end.body] if item.quantities] if end else []
    facts = {
        "id": f"{call.index}, reserved at {s['reserved']}",
        "status": status,
        "agent": people[-1],
        "chain": " > ".join(people),
        "provider": reserved.provider,
        "model": reserved.model,
        "billed as": ", ".join(billed) if billed != [reserved.model] else "",
        "tokens": " ".join(f"{meter}={n}" for meter, n in s["tokens"].items()),
        "guardrail": ", ".join(f"{json.dumps(g['name'])}: {json.dumps(g['verdict'])}" for g in _guardrails(end)),
        "maximum": f"{s['max_cost']} {book.currency}" + (" (an estimate)" if reserved.estimated else ""),
        "cost": f"{s['cost']} {book.currency}" if s["cost"] else "unknown",
        "price book": f"{book.id}, SHA-256 {s['book_sha256']}" + ("; it needed no second approval" if book.one_person else ""),
    }
    report.facts = [(label, value) for label, value in facts.items() if value]
    report.statement += [
        f"the gateway reserved {facts['maximum']} for the agent's token, in leaf {call.index}",
        "the signers of the checkpoint vouch that the gateway's role, the token and the delegation chain were valid, and that the book was in force",
        *([_BASIS[status]] if status in _BASIS else []),
    ]
    report.not_proved += [
        "that the provider used this model and counted these tokens" if status in _BASIS else "what the call used or cost, or that it is still open",
        *(f"the content of the {name}" for name in ("request", "response") if getattr(evidence.asked, name) is None),
        *(["when the call was sent: policy saw the spare's amount and time"] if reserved.spare else []),
        *(["what a guardrail looks for, or that it ran: its verdict is the gateway's statement"] if s["guardrails"] else []),
        "names, or who is behind an ID",
    ]
