"""A file from a newer release needs a newer verifier, and an altered one is still tampering."""

import hashlib

from creto_verify.errors import MAX_FEATURE_LEVEL
from tests import test_forged
from tests.encode import completeness_file, encode, frames_of
from tests.forge import Ledger, Node, opt

NODE = Node(0)


def container(kind: str, body: bytes, version: int = 1) -> bytes:
    return encode({1: version, 2: kind, 3: body, 4: hashlib.sha256(b"creto/file/v1\0" + kind.encode() + b"\0" + body).digest()})


class Newer(test_forged.Case):
    def log(self, level: int, **fields) -> tuple[Ledger, bytes]:
        """Return a log of one leaf with these fields, and its checkpoint."""
        ledger = Ledger([NODE], slot=1)
        ledger.level = level
        ledger.leaf("future.kind", 1, **fields)
        ledger.seal(2)
        return ledger, ledger.checkpoint([NODE], 2)

    def fails(self, label: str, ledger: Ledger, data: bytes, step: str, tampering_code: int = 0):
        report = self.check(label, data, ledger.trust([NODE]), tampering_code or 14, step)
        want = ("tampering", False) if tampering_code else ("malformed", True)
        self.assertEqual((report.failure.failure_class, "needs a newer version" in report.advice()), want, label)

    def test_formats(self):
        ledger, note = self.log(1)
        export = ledger.completeness(note)
        for label, data in {
            "version of an export": export.replace(b"/v1\n", b"/v2\n", 1),
            "version of evidence": b"creto-approval/v2\n",
            "version of a container": container("event", encode({}), version=2),
            "kind of proof": container("future", encode({})),
            "field of a header": ledger.completeness(note, f20=1),
            "frame": completeness_file([*(f for f in frames_of(export) if f[0] in (1, 2)), (9, b"\xa0")]),
        }.items():
            self.fails(label, ledger, data, "file")

    def test_leaf_of_an_export(self):
        ledger, note = self.log(MAX_FEATURE_LEVEL, f30=1)
        self.fails("known level", ledger, ledger.completeness(note), "leaves")
        ledger, note = self.log(MAX_FEATURE_LEVEL + 1, f30=1)
        self.fails("newer level", ledger, ledger.completeness(note), "leaves")
        ledger.leaves[0] = ledger.leaves[0][:-1] + b"\x02"
        self.fails("altered", ledger, ledger.completeness(note), "leaves", 11)

    def test_link_of_an_event_proof(self):
        link = encode({9: bytes(32), 10: 0, 22: {1: "future"}})
        link_id = hashlib.sha256(b"creto/dlg/v1\0" + link).digest()
        for label, level, shown, code in (
            ("known level", MAX_FEATURE_LEVEL, link, 0),
            ("newer level", MAX_FEATURE_LEVEL + 1, link, 0),
            ("altered", MAX_FEATURE_LEVEL + 1, encode({}), 10),
        ):
            ledger, note = self.log(level, f8=b"a" * 16, f9=link_id)
            bundle = ledger.bundle(0, note)
            fields = {1: ledger.ledger_id, 2: ledger.tenant, 3: 0, 7: [shown], 8: ledger.leaves[0]}
            fields |= {10: bundle[1], 11: bundle[2], 12: bundle[3], 13: bundle[4]}
            self.fails(label, ledger, container("event", encode(opt(fields))), "chain", code)
