"""The two ways to write: with a token, for which a node signs, or with the agent's own key."""

from __future__ import annotations

import base64
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from creto_verify import records

from . import _signing as signing
from ._config import Config
from ._responses import JSON, detail, result_error, state
from ._transport import Nodes, Steps
from ._unit import Amount, Unit
from ._values import from_ns, id_bytes
from .errors import (
    AuthenticationError,
    ConfigurationError,
    CretoError,
    DeniedError,
    NotFoundError,
)

_RESERVE_AGAIN = "reserve again with the same idempotency key, and settle that reservation"
_TRUST_SECONDS = 1  # for which dimensions count as declared without another request


@dataclass(frozen=True)
class Grant:
    lease: int
    unit: Unit
    units: int
    expires_at: datetime
    repeated: bool  # an earlier call made the reservation
    granted_at_ns: int = 0  # 0 if the cluster cannot check it


class TokenWriter:
    def __init__(self, config: Config, nodes: Nodes) -> None:
        self._nodes = nodes
        self._tenant = f"/v1/tenants/{config.tenant}"
        self._account = {"account": config.account} if config.account else {}

    def record(
        self, amounts: list[Amount], dims: dict[str, str], key: str, customer: str
    ) -> Steps[JSON]:
        quantities = [
            {"meter": a.unit.meter, "n" if a.spell().isdigit() else "amount": a.spell()}
            for a in amounts
        ]
        payer = {"external_customer": customer} if customer else self._account
        body = {"usage": [{"id": key, "quantities": quantities, "dims": dims, **payer}]}
        answer = yield from self._nodes.call(
            "POST", f"{self._tenant}/usage", params={"receipts": "false"}, body=body
        )
        result: JSON = answer["results"][0]
        return result

    def reserve(self, unit: Unit, units: int, ttl: int, key: str, customer: str) -> Steps[Grant]:
        body = {
            "idempotency_key": key,
            "amount": unit.format(units),
            "ttl_seconds": ttl,
            **({"currency": unit.currency} if unit.currency else {"meter": unit.meter}),
            **({"account": f"customer:{customer}"} if customer else self._account),
        }
        # With this ID, a node reports a duplicate only if another call made the reservation.
        headers = {"Creto-Execution-Id": uuid.uuid4().hex}
        path = f"{self._tenant}/reservations"
        answer = yield from self._nodes.call("POST", path, body=body, headers=headers)
        expires_at = from_ns(answer["expires_at_ns"])
        lease, granted_at = int(answer["reservation_id"]), int(answer.get("granted_at_ns", 0))
        return Grant(lease, unit, units, expires_at, answer["duplicate"], granted_at)

    def settle(self, grant: Grant, units: int) -> Steps[None]:
        path = f"{self._tenant}/reservations/{grant.lease}/settle"
        body = {"amount": grant.unit.format(units)}
        if grant.granted_at_ns:  # a restore can give the ID to another reservation
            body["granted_at_ns"] = str(grant.granted_at_ns)
        yield from self._nodes.call("POST", path, body=body)


def _refuse_customer(customer: str) -> None:
    if customer:
        raise ConfigurationError("customer requires a token; use a client without sign=True")


def _counted_before_restore(result: JSON) -> bool:
    """Tell whether a restore has used up the event's ID, because it counted the job."""
    return "before a restore" in str(detail(result).get(8, ""))


class KeyWriter:
    def __init__(self, config: Config, nodes: Nodes, key: signing.Key) -> None:
        self._config, self._nodes, self._key = config, nodes, key
        self._tenant = f"/v1/tenants/{config.tenant}"
        self._encoder: signing.EventEncoder | None = None
        self._settle_prefix = uuid.uuid4().hex
        self._declared: tuple[float, set[tuple[frozenset[str], ...]]] = (0, set())

    def record(
        self, amounts: list[Amount], dims: dict[str, str], key: str, customer: str
    ) -> Steps[JSON]:
        quantities = {a.unit.meter: a.units for a in amounts}
        _refuse_customer(customer)
        return self._record(quantities, dims, key)

    def _record(self, quantities: dict[str, int], dims: dict[str, str], key: str) -> Steps[JSON]:
        logged = yield from self._logged_dims(quantities, dims)
        body = signing.usage_body(quantities, logged)
        return (yield from self._submit("usage", body, key, dims))

    def _logged_dims(
        self, quantities: dict[str, int], dims: dict[str, str]
    ) -> Steps[dict[str, str]]:
        """Return the declared dimensions, and a marker in place of the others."""
        if time.monotonic() >= self._declared[0]:
            self._declared = (time.monotonic() + _TRUST_SECONDS, set())
        shape, declared = (frozenset(quantities), frozenset(dims)), self._declared[1]
        if not dims or shape in declared:
            return dims
        link = base64.b64encode(bytes.fromhex(self._config.link)).decode()
        request = {"link_id": link, "meters": list(quantities), "names": list(dims)}
        answer = yield from self._nodes.call("POST", f"{self._tenant}/dimensions", body=request)
        if not answer["undeclared"]:
            declared.add(shape)
            return dims
        logged = {name: dims[name] for name in dims if name not in answer["undeclared"]}
        return logged | {signing.OMITTED: answer["omitted"]}

    def reserve(self, unit: Unit, units: int, ttl: int, key: str, customer: str) -> Steps[Grant]:
        _refuse_customer(customer)
        body = signing.reserve_body(unit.meter, units, ttl * 10**9)
        # As with a token, a reservation and a usage record can have the same key.
        result = yield from self._submit("quota.reserve", body, f"quota.reserve\0{key}")
        grant = detail(result)
        return Grant(grant[1], unit, grant[2], from_ns(grant[3]), "repeated" in result)

    def settle(self, grant: Grant, units: int) -> Steps[None]:
        found = yield from self._check_grant(grant)
        key = f"{self._settle_prefix}/{grant.lease}/{units}"
        try:
            yield from self._submit("quota.close", signing.close_body(grant.lease, units), key)
        except CretoError as error:
            if error.kind == "closed" and found:
                lease = yield from self._lease(grant)
                if int(lease["settled"]) + int(lease["over_claim"]) == units:
                    return
            unknown = not found and error.kind in ("not_found", "invalid", "unauthorized")
            if unknown and "a restore has lost" not in str(error):
                error.hint = error.hint or f"if a restore has lost it, {_RESERVE_AGAIN}"
            raise

    def _lease(self, grant: Grant) -> Steps[JSON]:
        return self._nodes.call("GET", f"{self._tenant}/leases/{grant.lease}")

    def _check_grant(self, grant: Grant) -> Steps[bool]:
        """Tell whether the reservation can be read. Fail if a restore has reused its ID."""
        try:
            lease = yield from self._lease(grant)
        except (AuthenticationError, DeniedError, NotFoundError):
            return False  # the ledger refuses to close a reservation of another holder or account
        if from_ns(lease["expires_ns"]) != grant.expires_at:
            lost = NotFoundError(f"a restore has lost reservation {grant.lease}")
            lost.kind, lost.hint = "not_found", _RESERVE_AGAIN
            raise lost
        return True

    def _submit(
        self, kind: str, body: signing.Body, key: str, dims: dict[str, str] | None = None
    ) -> Steps[JSON]:
        if self._encoder is None:
            tenant = yield from self._nodes.call("GET", self._tenant)
            ledger, link = base64.b64decode(tenant["ledger_id"]), bytes.fromhex(self._config.link)
            account = id_bytes("account", self._config.account)
            test = tenant.get("test", False)
            self._encoder = signing.EventEncoder(ledger, self._key, link, account, test)
        addendum = self._key.dims_addendum(dims, key) if dims else None
        attached = addendum if dims and body[5] != dims else None
        payload = self._encoder.encode(kind, body, key, attached)
        request = {"envelopes": [self._key.envelope(payload, attached)]}
        answer = yield from self._nodes.call("POST", f"{self._tenant}/events", body=request)
        result: JSON = answer["results"][0]
        if state(result) == "conflict":
            first = yield from self._original_result(
                result["index"],
                lambda stored: signing.same_request(stored, payload, dims, addendum),
            )
            result = first or result
        if error := result_error(result):
            yield from self._nodes.convert_amounts(error)
            raise error
        return result

    def _original_result(self, index: str, is_same: Callable[[bytes], bool]) -> Steps[JSON | None]:
        """Return the result of the event that first used an ID, if it made the same request.

        The ledger compares signed bytes, and each call signs a new nonce and time.
        """
        event = (yield from self._nodes.call("GET", f"{self._tenant}/events/{index}"))["event"]
        original = base64.b64decode(event["payload"])
        if not original:
            return None
        leaf = records.parse_leaf(base64.b64decode(event["leaf"]))
        first: JSON = {
            "state": "duplicate",
            "repeated": True,
            "index": index,
            "time_ns": leaf.time,
            "outcome": records.name_of(records.OUTCOMES, "outcome", leaf.outcome),
            "detail": event["detail"],
        }
        repeats = is_same(original) or _counted_before_restore(first)
        return first if repeats else None
