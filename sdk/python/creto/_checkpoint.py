"""Client-side encryption of checkpoints: a prefix, a 12-byte nonce and the AES-GCM output."""

from __future__ import annotations

import os

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from ._base_errors import InvalidRequestError

_PREFIX = b"creto-aes-gcm-1\0"
_NONCE, _TAG, _MAX_STORED = 12, 16, 64 << 10


def encrypt(data: bytes | None, key: bytes | None, operation: str) -> bytes:
    """Return the bytes to store. Without a key, they are `data` itself."""
    if data is None:
        return b""
    limit = _MAX_STORED if key is None else _MAX_STORED - len(_PREFIX) - _NONCE - _TAG
    if not isinstance(data, bytes) or not 1 <= len(data) <= limit:
        raise InvalidRequestError(f"checkpoint must be a bytes object of 1 to {limit} bytes")
    if key is None:
        return data
    nonce = os.urandom(_NONCE)
    return _PREFIX + nonce + _cipher(key).encrypt(nonce, data, _PREFIX + operation.encode())


def decrypt(stored: bytes, key: bytes | None, operation: str) -> bytes | None:
    if not stored:
        return None
    if key is None:
        if stored.startswith(_PREFIX):
            raise InvalidRequestError("the checkpoint is encrypted; pass its checkpoint_key")
        return stored
    # With a key, never return plain text: someone without the key could have stored it.
    cipher, body = _cipher(key), stored.removeprefix(_PREFIX)
    try:
        return cipher.decrypt(body[:_NONCE], body[_NONCE:], _PREFIX + operation.encode())
    except (InvalidTag, ValueError):
        raise InvalidRequestError("the checkpoint was not encrypted with this key") from None


def _cipher(key: bytes) -> AESGCM:
    if not isinstance(key, bytes) or len(key) != 32:
        raise InvalidRequestError("checkpoint_key must be 32 random bytes")
    return AESGCM(key)
