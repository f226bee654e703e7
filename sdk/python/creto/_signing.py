"""Key files, event encoding and composite signatures, as docs/formats.md specifies them."""

from __future__ import annotations

import base64
import hashlib
import hmac
import itertools
import json
import os
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import cbor2
from cryptography.hazmat.primitives.asymmetric.ed448 import Ed448PrivateKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.asymmetric.mldsa import MLDSA65PrivateKey, MLDSA87PrivateKey

from creto_verify import cbor, composite, events
from creto_verify.errors import DecodeError

from .errors import ConfigurationError

_KEY_HEADER = "CRETO PRIVATE KEY, NOT ENCRYPTED"
# The component key types of each suite.
_KEY_TYPES: dict[int, tuple[Any, Any]] = {
    1: (MLDSA65PrivateKey, Ed25519PrivateKey),
    2: (MLDSA87PrivateKey, Ed448PrivateKey),
}

Body = dict[int, Any]

# The dimension that replaces the undeclared ones in a body.
OMITTED = "creto.omitted"


@dataclass(frozen=True)
class Addendum:
    """Erasable data, of which an event has only a salted digest."""

    salt: bytes
    data: bytes

    def digest(self) -> bytes:
        return hashlib.sha256(b"creto/addendum/v1\0" + self.salt + self.data).digest()


def usage_body(quantities: Mapping[str, int], dims: Mapping[str, str]) -> Body:
    return {1: dict(quantities), 5: dict(dims)} if dims else {1: dict(quantities)}


def reserve_body(meter: str, amount: int, ttl_ns: int) -> Body:
    """Ask for all of an amount or nothing."""
    return {1: meter, 2: amount, 3: amount, 4: ttl_ns}


def close_body(lease: int, spent: int) -> Body:
    return {1: lease, 2: spent}


def same_request(
    stored: bytes,
    payload: bytes,
    dims: Mapping[str, str] | None = None,
    addendum: Addendum | None = None,
) -> bool:
    """Whether a stored payload and a new one have the same kind, agent, account and body.

    `dims` and `addendum` have all dimensions of the new one, because what is declared can change.
    """
    first, second = cbor.decode(stored), cbor.decode(payload)
    if first.get(14, {}).get(1, b"").startswith(b"creto/lost-usage/v1\0"):
        first[12].pop(6, None)  # a restore has marked the usage as having happened
    if dims and addendum and first[5] == "usage":
        logged = first[12].pop(5, {})
        second[12].pop(5, None)
        if logged.pop(OMITTED, None) is None:
            same = logged == {name: dims[name] for name in dims if name != OMITTED}
        else:  # a restore drops addenda
            digests = first.get(13, [addendum.digest()])
            same = logged.items() <= dims.items() and digests == [addendum.digest()]
        if not same:
            return False
    return all(first[field] == second[field] for field in (5, 6, 9, 12))


class Key:
    """The composite private key in the text of a key file."""

    def __init__(self, text: str, path: object) -> None:
        if text.startswith(("-----BEGIN AGE", "-----BEGIN CRETO ENCRYPTED")):
            raise ConfigurationError(
                f"key file {path} has a passphrase; use a key from `creto agent create`"
            )
        try:
            header, encoded = text.strip().splitlines()
            fields = cbor.decode(base64.b64decode(encoded, validate=True))
            self.tenant: bytes = fields[3]
            self.owner: bytes = fields[4]
            mldsa, eddsa = _KEY_TYPES[fields[5]]
            self._suite = composite.SUITES[fields[5]]
            self._mldsa = mldsa.from_seed_bytes(fields[6][:32])
            self._eddsa = eddsa.from_private_bytes(fields[6][32:])
            self._secret: bytes = fields[6]
            self.id = composite.key_id(
                self._mldsa.public_key().public_bytes_raw()
                + self._eddsa.public_key().public_bytes_raw(),
                fields[5],
            )
            valid = (header, fields[1], fields[7]) == (_KEY_HEADER, 1, self.id)
        except (ValueError, LookupError, TypeError, DecodeError):
            valid = False
        if not valid:  # raised here so that no chained exception can quote the file
            raise ConfigurationError(f"key file {path} is damaged or is not a Creto key file")

    def dims_addendum(self, dims: Mapping[str, str], idempotency_key: str) -> Addendum:
        """Return the addendum of dimensions. Its salt is secret, and a retry's is equal."""
        pairs = dict(sorted(dims.items(), key=lambda pair: pair[0].encode()))
        data = json.dumps({"dims": pairs}, ensure_ascii=False, separators=(",", ":")).encode()
        message = b"creto/dims-salt/v1\0" + idempotency_key.encode()
        return Addendum(hmac.digest(self._secret, message, "sha256")[:16], data)

    def envelope(self, payload: bytes, addendum: Addendum | None = None) -> dict[str, Any]:
        """Sign an event and return the envelope in the HTTP API's JSON form."""
        message = self._suite.signed_message(events.pae(payload), composite.CTX_EVENT)
        signature = self._mldsa.sign(message, self._suite.label) + self._eddsa.sign(message)
        envelope: dict[str, Any] = {
            "payloads": [base64.b64encode(payload).decode()],
            "key_id": base64.b64encode(self.id).decode(),
            "signature": base64.b64encode(signature).decode(),
        }
        if addendum:
            salt, data = (base64.b64encode(b).decode() for b in (addendum.salt, addendum.data))
            envelope["addenda"] = [{"items": [{"salt": salt, "data": data}]}]
        return envelope


class EventEncoder:
    """Encodes the events of one agent."""

    def __init__(
        self, ledger: bytes, key: Key, link: bytes, account: bytes, test_ledger: bool = False
    ) -> None:
        self._ledger, self._key, self._link, self._account = ledger, key, link, account
        self._test_ledger = test_ledger
        self._instance = os.urandom(8)
        self._sequence = itertools.count(1)

    def encode(
        self, kind: str, body: Body, idempotency_key: str, addendum: Addendum | None = None
    ) -> bytes:
        tenant, agent = self._key.tenant, self._key.owner
        # Nodes derive a token's event IDs in the same way, so one key never counts twice.
        digest = hashlib.sha256(b"creto/gw/v1" + tenant + agent + idempotency_key.encode())
        event = {
            1: 1,
            2: self._ledger,
            3: tenant,
            4: digest.digest()[:16],
            5: kind,
            6: agent,
            7: self._link,
            8: {1: self._instance, 2: next(self._sequence)},
            9: self._account,
            # A test ledger's clock can be moved, and usage without a time counts at that clock's.
            10: 0 if self._test_ledger and kind == "usage" else time.time_ns(),
            11: os.urandom(16),
            12: body,
        }
        if addendum:
            event[13] = [addendum.digest()]
        return cbor2.dumps(event, canonical=True)
