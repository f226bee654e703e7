"""Events that a person confirmed with a passkey."""

import unittest

from creto_verify import eventproof, events
from creto_verify.errors import StepError
from creto_verify.records import parse_leaf

from .encode import encode

LEDGER, TENANT, ID, HUMAN, ACCOUNT, ADDENDUM = b"l" * 32, b"t" * 16, b"i" * 16, b"h" * 16, b"a" * 16, b"d" * 32
TOKEN = b"creto/confirmation/v1\0\0\0" + (4).to_bytes(8, "big")
DIGEST = bytes.fromhex("624b1a6a165608ea06f536333df69d6d33f435cac79cf2f1fb6e7c7c5ea8f3a3")  # as in Go's tests


def check(body: dict[int, int]) -> None:
    event = {1: 1, 2: LEDGER, 3: TENANT, 4: ID, 5: "quota.set", 6: HUMAN, 7: bytes(32), 8: {1: bytes(8), 2: 0}, 9: ACCOUNT}
    event |= {10: 1, 11: bytes(16), 12: body, 13: [ADDENDUM], 14: {1: TOKEN, 2: DIGEST}}
    leaf = {1: 1, 2: 1, 3: 1, 4: 5, 5: 1, 6: {1: 0}, 7: "quota.set", 8: HUMAN, 11: ID, 14: {1: 0}, 17: [ADDENDUM]}
    leaf |= {19: ACCOUNT, 23: 2, 24: TOKEN}
    eventproof._check_identity(events.parse_event(encode(event)), parse_leaf(encode(leaf)), LEDGER, TENANT)


class ConfirmedEvents(unittest.TestCase):
    def test_token_names_the_confirmation(self) -> None:
        self.assertEqual([events.confirmation_index(t) for t in (TOKEN, b"t" * 32, None)], [4, None, None])

    def test_token_names_the_lost_usage(self) -> None:
        lost = b"creto/lost-usage/v1\0\0\0" + (4).to_bytes(8, "big") + (9).to_bytes(2, "big")
        self.assertEqual([events.lost_usage_index(t) for t in (lost, TOKEN, None)], [4, None, None])

    def test_event_must_match_its_digest(self) -> None:
        check({1: 2})
        with self.assertRaisesRegex(StepError, "confirmed"):
            check({1: 3})
