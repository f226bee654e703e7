"""Rules that no altered file reaches, because breaking them takes a dishonest ledger or another book."""

import dataclasses
import gzip
import hashlib
import json
import unittest
from unittest import mock

from cryptography.hazmat.primitives.asymmetric import ed25519, padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256

from creto_verify import DecodeError, approval, load_trust, passkey, verify_file
from creto_verify.bodies import Record
from creto_verify.prices import Book
from creto_verify.text import parse_id
from tests.paths import vectors


def change(path, value):
    """Return an edit that sets an entry's attribute to a value, or to a function of the old one."""

    def edit(entry):
        *parents, name = path.split(".")
        for parent in parents:
            entry = getattr(entry, parent)
        setattr(entry, name, value(getattr(entry, name)) if callable(value) else value)

    return edit


class DishonestLedger(unittest.TestCase):
    def verify(self, name, edits):
        """Verify a recorded file as if its proofs were of edited entries. edits maps kinds to edits."""
        root, prove = vectors(self, "evidence") / "cluster", approval._prove

        def edited(*args, **kwargs):
            entry = prove(*args, **kwargs)
            if entry.kind in edits:
                edits[entry.kind](entry)
            return entry

        with mock.patch.object(approval, "_prove", edited):
            return verify_file(root / f"{name}.creto-approval", load_trust(root / "trust.txt"))

    def test_wrong_records(self):
        assertion, granted = "body.actor.assertion", "system.approval.granted"
        for name, kind, path, value, problem in (
            ("passkeys", "approval.decide", f"{assertion}.signature", lambda s: s[:-1] + bytes([s[-1] ^ 1]), "signature in"),
            ("passkeys", "approval.decide", f"{assertion}.authenticator_data", lambda d: d[:32] + b"\x01" + d[33:], "did not verify its user"),
            ("passkeys", "approval.decide", f"{assertion}.client_data", lambda d: d.replace(b"https://", b"https://x."), "another site"),
            ("passkeys", "approval.decide", "proof.event.body", None, "signed something else"),
            ("passkeys", "approval.decide", "body.actor.not_after", 1, "had expired"),
            ("passkeys", "approval.decide", "body.actor.assurance", 4, "too low"),
            ("passkeys", "approver.invite", "body.duration", 1, "had expired"),
            ("passkeys", granted, "body.votes", lambda votes: [votes[0]] * 2, "do not reach the quorum"),
            ("standing", "approval.standing", "body.limits", b'{"amount":499}', "does not cover"),
            ("standing", "approval.standing", "body.required", b'{"amount":"500"}', "does not cover"),
            ("standing", "approval.standing", "body.resource", "invoice:8*", "does not cover"),
            ("standing", "approval.standing", "body.duration", 1, "does not cover"),
            ("denied", "approval.decide", "time", 2**62, "lacks the votes that denied"),
            ("owner", granted, "body.not_after", 1, "outside the grant's validity"),
            ("owner", "approval.claim", "body.action_digest", bytes(32), "another action"),
            ("allowed", "approval.report", "body.token", bytes(16), "not for this claim"),
        ):
            with self.subTest(f"{kind} {path}"):
                edit = change(path, value) if value is not None else lambda entry: entry.proof.event.body.update({2: 2})
                report = self.verify(name, {kind: edit})
                self.assertEqual(report.exit_code, 14)
                self.assertIn(problem, report.failure.detail)

    def test_joined_voters_share_a_seat(self):
        voters = [entry["by"]["id"] for entry in self.verify("passkeys", {}).summary["votes"]]
        human, other = map(parse_id, voters)

        def join(entry):  # replaces a comment that the decision does not need
            if entry.actor:
                entry.kind, entry.body = "identity.join", Record(human=human, other=other, different=False, actor=entry.actor)
                entry.leaf = dataclasses.replace(entry.leaf, detail=None)

        self.assertIn("do not reach the quorum", self.verify("passkeys", {"approval.comment": join}).failure.detail)

    def test_other_passkey_algorithms(self):
        ed, big = ed25519.Ed25519PrivateKey.generate(), rsa.generate_private_key(65537, 2048)
        for algorithm, key, sign in (
            (-8, ed.public_key().public_bytes_raw(), ed.sign),
            (-257, big.public_key().public_numbers().n.to_bytes(256, "big"), lambda m: big.sign(m, padding.PKCS1v15(), SHA256())),
        ):
            credential = Record(algorithm=algorithm, key=key)
            self.assertTrue(passkey._signature_holds(credential, b"message", sign(b"message")))
            self.assertFalse(passkey._signature_holds(credential, b"another", sign(b"message")))


def model(names, price):
    return {"names": names, "rates": [{"prices": {"in": price}}]}


class Prices(unittest.TestCase):
    def test_finds_the_price(self):
        charges = [
            {"id": "a", "meter": "in", "where": {"model": ["deal"]}, "tiers": [{"price": "2", "per": "3"}], "factor": "2", "discount": "50"},
            {"id": "b", "meter": "in", "where": {"model": ["tiered"]}, "tiers": [{"up_to": "1", "price": "2"}, {"price": "1"}]},
        ]
        models = [model(["a/x", "a/twice"], "1"), model(["b/twice"], "2"), model(["ft:base"], "3"), model(["us.claude-opus-5-5"], "4")]
        table = {"providers": {"alias": ["a"]}, "models": models, "families": [{"newest": "us.claude-opus-5-5", "factor": "2"}]}
        text = json.dumps({"id": "book", "currency": "USD", "charges": charges, "model_table": table}).encode()
        book = Book(gzip.compress(text), hashlib.sha256(text).digest())
        for provider, name, want in (
            ("", "deal", 666_666_667),
            ("alias", "x", 10**9),
            ("", "x", 10**9),
            ("b", "alias/x", 10**9),
            ("b", "twice", 2 * 10**9),
            ("", "ft:base:owner::1", 3 * 10**9),
            ("", "us.claude-opus-6-20270101", 8 * 10**9),
        ):
            self.assertEqual(book.cost({"in": 1, "out": 0}, {"provider": provider, "model": name}), want, name)
        for name in ("tiered", "twice", "eu.claude-opus-6", "us.claude-opus-4-1", "us.claude-opus-7", "us.claude-opus-5-55"):
            with self.subTest(name), self.assertRaises(DecodeError):
                book.cost({"in": 1}, {"model": name})
