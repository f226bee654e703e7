"""Ed25519 verification with `cryptography`, for keys that canonically encode a point of prime order.

The library verifies without the cofactor, requires S < L and compares R as bytes, as
docs/formats.md requires. It accepts any 32 bytes as a key, so the key checks are here.
"""

from __future__ import annotations

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

from .errors import KeyFormatError

PUBLIC_KEY_SIZE = 32
SIGNATURE_SIZE = 64

_P = 2**255 - 19
_L = 2**252 + 27742317777372353535851937790883648493
_D = -121665 * pow(121666, -1, _P) % _P


def _is_point(y: int, sign: int) -> bool:
    """Whether y and the sign of x canonically encode a curve point (RFC 8032, 5.1.3)."""
    x_squared = (y * y - 1) * pow(_D * y * y + 1, -1, _P) % _P
    return y < _P and (pow(x_squared, (_P - 1) // 2, _P) == 1 if x_squared else not sign)


def _has_prime_order(y: int) -> bool:
    """Whether a point other than the neutral element has order L.

    The scalar 5L - 1 is 0 modulo 8 and -1 modulo L, and X25519 clamping leaves it unchanged.
    Multiplying by it removes a point's small-order part and negates the rest, so the Montgomery
    u-coordinate stays the same exactly if there was no small-order part.
    """
    u = ((1 + y) * pow(1 - y, -1, _P) % _P).to_bytes(32, "little")
    scalar = X25519PrivateKey.from_private_bytes((5 * _L - 1).to_bytes(32, "little"))
    try:
        return scalar.exchange(X25519PublicKey.from_public_bytes(u)) == u
    except ValueError:  # the product is the neutral element
        return False


class PublicKey:
    """A checked Ed25519 public key. Raises KeyFormatError unless it is the canonical encoding of a point of prime order."""

    def __init__(self, data: bytes) -> None:
        if len(data) != PUBLIC_KEY_SIZE:
            raise KeyFormatError(f"an Ed25519 key has {PUBLIC_KEY_SIZE} bytes, not {len(data)}")
        sign, y = divmod(int.from_bytes(data, "little"), 1 << 255)
        if not _is_point(y, sign):
            raise KeyFormatError("the Ed25519 key is not the canonical encoding of a point")
        if y == 1:
            raise KeyFormatError("the Ed25519 key is the neutral element")
        if not _has_prime_order(y):
            raise KeyFormatError("the Ed25519 key is not of prime order")
        self.data = data
        self._key = Ed25519PublicKey.from_public_bytes(bytes(data))

    def verify(self, message: bytes, signature: bytes) -> bool:
        """Whether signature (64 bytes) is one of this key over message."""
        if len(signature) != SIGNATURE_SIZE:
            return False
        try:
            self._key.verify(signature, message)
        except InvalidSignature:
            return False
        return True
