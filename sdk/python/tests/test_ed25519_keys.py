"""The Ed25519 rules of docs/formats.md that libraries disagree on."""

import unittest

from creto_verify import ed25519
from creto_verify.errors import KeyFormatError

# The point 12345 B. The signatures are over b"m".
KEY = "ef4f62f8479733ad879cfaced3c89a9c39dd4fc795ef2efa1c3eafe4d729a081"
P = 2**255 - 19


def point(y, sign=0):
    return (y | sign << 255).to_bytes(32, "little").hex()


class Ed25519Rules(unittest.TestCase):
    def test_weak_keys_are_refused(self):
        for key, reason in {
            point(1): "neutral",
            point(P - 1): "prime order",  # order 2
            point(0): "prime order",  # order 4
            "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a": "prime order",
            # KEY plus a point of order 8, 4 and 2.
            "40a4cf5c611d737a2f1c6fcca84d9cabfed80987f186a5a6c57e629bff1af27f": "prime order",
            "af6e8e63f857d90bf1afb0d2cd8753a15efed2964adc823c24f85082207e073e": "prime order",
            "feaf9d07b868cc52786305312c376563c622b0386a10d105e3c1501b28d65f7e": "prime order",
            point(2): "canonical",  # not on the curve
            point(P + 1): "canonical",
            point(1, sign=1): "canonical",  # x is negative zero
        }.items():
            with self.subTest(key), self.assertRaisesRegex(KeyFormatError, reason):
                ed25519.PublicKey(bytes.fromhex(key))

    def test_verification_is_cofactorless_and_compares_encodings(self):
        key = ed25519.PublicKey(bytes.fromhex(KEY))
        for r, s, valid in [
            # R = 7 B, then with a point of order 8 added, which the cofactor would hide.
            (
                "b862409fb5c4c4123df2abf7462b88f041ad36dd6864ce872fd5472be363c5b1",
                "cee89b40847d40d7e2a1444b1d1fa09e04eb0c73b097fdc202f4a431d1cdc602",
                True,
            ),
            (
                "e9b2fe981587efae6478f48ba1fa60cec6126d0e26dde72a0a24f640dcd783e5",
                "f7cced530105d82e6ea5d96cc06330d2192b061f29f90688996383bdcc9d7600",
                False,
            ),
            # R is the neutral element, in its canonical encoding and in another.
            (point(1), "03d8c0c5f12f199bcdc3cbc1ecb01693a9804d3286bc6d8f79fb035be22bb90f", True),
            (
                point(P + 1),
                "685859482a8e954e05c83aa17d6a9fff4260be5cac690aa9009c102264229703",
                False,
            ),
        ]:
            with self.subTest(r):
                self.assertEqual(key.verify(b"m", bytes.fromhex(r + s)), valid)
