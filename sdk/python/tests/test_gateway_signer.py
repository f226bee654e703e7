"""Who may sign in an agent's name."""

import unittest

from creto_verify import eventproof
from creto_verify.errors import StepError
from creto_verify.records import parse_leaf

from .encode import encode

AGENT, OWNER = b"a" * 16, b"o" * 16
HUMAN, SERVICE, NODE = 1, 3, 4


def leaf(kind, assurance=2, token=b"t" * 32, outcome=0):
    fields = {1: 1, 2: 1, 3: 1, 4: 5, 5: 1, 6: {1: 0}, 7: kind, 8: AGENT, 14: {1: outcome}, 23: assurance}
    return parse_leaf(encode(fields | ({24: token} if token else {})))


class KeyOwner(unittest.TestCase):
    def test_allowed(self):
        for signed, owner_type, system in (
            (leaf("inference.reserve"), SERVICE, False),
            (leaf("inference.settle", outcome=22), SERVICE, False),
            (leaf("inference.settle"), None, False),
            (leaf("usage"), NODE, True),
        ):
            with self.subTest(kind=signed.kind, owner_type=owner_type):
                self.assertIsNone(eventproof._check_key_owner(signed, OWNER, owner_type, system))

    def test_refused(self):
        for signed, owner_type, system in (
            (leaf("usage"), SERVICE, False),
            (leaf("usage"), None, False),
            (leaf("usage", outcome=11), SERVICE, False),
            (leaf("inference.resolve"), SERVICE, False),
            (leaf("inference.reserve"), HUMAN, False),
            (leaf("inference.reserve"), NODE, True),
            (leaf("inference.reserve", token=None), SERVICE, False),
            (leaf("inference.reserve", assurance=1), SERVICE, False),
        ):
            with self.subTest(kind=signed.kind, owner_type=owner_type), self.assertRaises(StepError):
                eventproof._check_key_owner(signed, OWNER, owner_type, system)
