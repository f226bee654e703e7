"""WebAuthn assertions in events that a node signed for a person (docs/formats.md, 11)."""

from __future__ import annotations

import base64
import hashlib
import json
import re
from typing import Any

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256

from . import cbor, composite, ed25519
from .errors import KeyFormatError
from .events import Event
from .evidence import require

_ES256, _EDDSA, _RS256 = -7, -8, -257
_PRESENT_AND_VERIFIED = 0x05
_ORIGIN = re.compile(r"(?:https://([a-z0-9.-]+)|http://(localhost))(?::[0-9]*)?")


def _host(origin: object) -> str:
    match = _ORIGIN.fullmatch(origin) if isinstance(origin, str) else None
    return match[1] or match[2] if match else ""


def _challenge(event: Event) -> str:
    body = {**event.body, 20: {key: value for key, value in event.body[20].items() if key != 7}}
    signed = b"creto/oversight/v1\0" + event.ledger_id + event.tenant + event.kind.encode() + b"\0" + cbor.encode(body)
    return base64.urlsafe_b64encode(hashlib.sha256(signed).digest()).decode().rstrip("=")


def _members(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    if len(dict(pairs)) != len(pairs):
        raise ValueError("duplicate member")
    return dict(pairs)


def _signature_holds(passkey: Any, message: bytes, signature: bytes) -> bool:
    try:
        if passkey.algorithm == _ES256:
            ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), passkey.key).verify(signature, message, ec.ECDSA(SHA256()))
        elif passkey.algorithm == _RS256:
            rsa.RSAPublicNumbers(65537, int.from_bytes(passkey.key, "big")).public_key().verify(signature, message, padding.PKCS1v15(), SHA256())
        else:
            return (
                passkey.algorithm == _EDDSA
                and not composite.is_composite_message(message)
                and ed25519.PublicKey(passkey.key).verify(message, signature)
            )
    except (InvalidSignature, KeyFormatError, ValueError):
        return False
    return True


def check(passkey: Any, assertion: Any, event: Event, what: str) -> None:
    """Check that an enrolled passkey signed an event's body. Raises Mismatch."""
    try:
        client = json.loads(assertion.client_data.decode(), object_pairs_hook=_members)
    except (ValueError, RecursionError):
        client = None
    require(isinstance(client, dict) and client.get("type") == "webauthn.get", f"the client data of {what} is malformed")
    require(client.get("challenge") == _challenge(event), f"the passkey of {what} signed something else")
    host, data = _host(passkey.origin), assertion.authenticator_data
    same_site = client.get("origin") == passkey.origin or _host(client.get("origin")) == host == "localhost"
    framed = "topOrigin" in client or client.get("crossOrigin", False) is not False
    require(host and same_site and not framed and data[:32] == hashlib.sha256(host.encode()).digest(), f"the passkey of {what} signed on another site")
    require(len(data) >= 37 and data[32] & _PRESENT_AND_VERIFIED == _PRESENT_AND_VERIFIED, f"the passkey of {what} did not verify its user")
    message = data + hashlib.sha256(assertion.client_data).digest()
    require(_signature_holds(passkey, message, assertion.signature), f"the passkey's signature in {what} is invalid")
