"""Rules of times, intervals and membership, on ledgers made for them. The Go verifier gives the same answers."""

import base64
import subprocess
import tempfile
import unittest
from pathlib import Path

from creto_verify import Trust, verify_file
from creto_verify.text import id_text
from tests.encode import completeness_file, encode, frames_of
from tests.forge import LOG_VKEY, NS, START, Ledger, Node, vkey
from tests.paths import program

A, B, C, D, E = (Node(i) for i in range(5))


class Case(unittest.TestCase):
    def check(self, label: str, data: bytes, trust: str, code: int = 0, step: str = "", skipped: bool = False):
        with self.subTest(label), tempfile.TemporaryDirectory() as folder:
            path = Path(folder, "file")
            path.write_bytes(data)
            self.other(path, trust, code)
            report = verify_file(path, Trust.parse(trust.encode()))
            self.assertEqual((report.exit_code, report.failure.step if report.failure else ""), (code, step), report.failure)
            if code == 0 and skipped:
                self.assertTrue(report.steps[-1].skipped)
            return report


    def other(self, path: Path, trust: str, code: int):
        """The program creto, where it was built, says the same."""
        creto = program()
        if creto is not None:
            path.with_name("trust").write_text(trust)
            done = subprocess.run([creto, "verify", path, "--trust", path.with_name("trust"), "-q"], capture_output=True, check=False)
            self.assertEqual(done.returncode, code, done.stderr)


def interval(node: Node, begin, end) -> list[str]:
    return [f"valid {id_text(node.id)}-{kind} {begin} {end}" for kind in ("ed", "pq")]


class Keys(Case):
    def keys(self, label, code=0, *, events=(), lines=(), nodes=(A, B, C), trusted=None, change=None, step="keys", skipped=False, signer=A, **genesis):
        ledger = Ledger(list(nodes), **genesis)
        ledger.found()
        for kind, seconds, body in events:
            if kind.startswith("system."):
                ledger.leaf(kind, seconds, encode(body(ledger)), f18={1: 4, 2: 0})
            else:
                ledger.event(kind, seconds, body)
        ledger.seal(1000)
        data = ledger.completeness(ledger.checkpoint([signer], 1001))
        if change is not None:
            data = completeness_file(change(frames_of(data)))
        trust = ledger.trust(list(trusted if trusted is not None else nodes), *lines)
        self.check(label, data, trust, code, step if code else "", skipped)

    def test_genesis(self):
        self.keys("founders")
        self.keys("a founder is not in the trust file", 13, trusted=(A, B))
        self.keys("a node that the log does not know", 13, trusted=(A, B, C, D))
        self.keys("a witness of somebody else", lines=[f"witness w {vkey('elsewhere/w', 4, D.ed)}"])
        self.keys("a name like a node's", 13, lines=[f"witness w {vkey('forged/node/x', 4, D.ed)}"])
        self.keys("another log key", 13, lines=["log " + vkey("forged/spine", 1, D.ed)])
        self.keys("log of another origin", lines=["log " + vkey("other/spine", 1, D.ed)])
        self.keys("genesis names another log key", 13, log_key=vkey("forged/spine", 1, D.ed))
        self.keys("genesis log key is none", 14, log_key="x")
        self.keys("an unknown field", 14, f12=1)
        self.keys("two nodes with one id", 14, f9=[A.genesis(), A.genesis()], trusted=(A,))
        self.keys("a founder without a cosigning key", 14, f9=[A.genesis() | {4: b""}], trusted=(A,))
        self.keys("a founder with a key of small order", 14, f9=[A.genesis() | {3: b"\1" * 1952 + bytes(32)}], trusted=(A,))
        self.keys("a founder with a degenerate key", 14, f9=[A.genesis() | {3: bytes(1952) + A.ed}], trusted=(A,))
        self.keys("no bodies", change=lambda f: [x for x in f if x[0] != 3], skipped=True)

    def test_votes(self):
        add, promote = ("admin.node.add", 10, D.add_body()), ("admin.member", 20, {1: 2, 2: D.id})
        four = (A, B, C, D)
        self.keys("added without a vote", events=[add, ("admin.member", 15, {1: 1, 2: D.id})])
        self.keys("added without a vote, trusted", 13, events=[add], trusted=four)
        self.keys("promoted, not trusted", 13, events=[add, promote])
        for begin, code in ((START - 41, 13), (START - 40, 0), (START + 500, 0), ("-", 13)):
            self.keys(f"promoted, from {begin}", code, events=[add, promote], trusted=four, lines=interval(D, begin, "-"))
        self.keys("half of the interval", 13, events=[add, promote], trusted=four, lines=interval(D, START, "-")[:1])
        remove = ("admin.member", 30.5, {1: 3, 2: C.id})
        for end, code in ((START + 90, 0), (START + 91, 13), ("-", 13)):
            self.keys(f"removed, to {end}", code, events=[remove], lines=interval(C, "-", end))
        self.keys("removed, not trusted", events=[remove], trusted=(A, B))
        back = ("admin.member", 100, {1: 2, 2: C.id})
        self.keys("removed and back", events=[remove, back])
        self.keys("removed, back and removed", events=[remove, back, ("admin.member", 200, {1: 3, 2: C.id})], lines=interval(C, "-", START + 260))

    def test_keys_from_after_the_end(self):
        four, log = (A, B, C, D), vkey("forged/spine", 1, D.ed)
        for begin, code in ((START + 939, 13), (START + 940, 0)):
            self.keys(f"a node from {begin}", code, trusted=four, lines=interval(D, begin, "-"))
            self.keys(f"a log key from {begin}", code, lines=[f"log {log}", f"valid {log} {begin} -"])

    def test_goes_on(self):
        """After a restore another cluster's nodes vote, under another log key; after a recovery some of the old ones are left."""
        old, new = vkey("forged/spine", 1, E.ed), [n.genesis() for n in (D,)]

        def signed(how, **fields):
            def body(ledger):
                statement = {
                    1: 1, 2: how, 3: ledger.ledger_id, 4: A.id, 5: 9, 6: 1, 7: 8, 8: bytes(32), 9: 1, 10: bytes(32), 11: [A.id], 16: 1, 17: bytes(16),
                }  # fmt: skip
                statement |= {int(k[1:]): v for k, v in fields.items()}
                return {1: encode({k: v for k, v in statement.items() if v is not None}), 2: [{1: bytes(16), 2: b"signature"}]}

            return body

        recovered = ("system.recovered", 30.5, signed(2))
        ended = [line for n in (B, C) for line in interval(n, "-", START + 90)]
        self.keys("recovered", events=[recovered], lines=ended)
        self.keys("recovered, with those that are left", events=[recovered], trusted=(A,))
        self.keys("recovered, and the lost are trusted", 13, events=[recovered])
        self.keys("recovered, of another ledger", 14, events=[("system.recovered", 30, signed(2, f3=bytes(32)))])
        self.keys("recovered with a restore's statement", 14, events=[("system.recovered", 30, signed(1))])
        self.keys("recovered, with a tail", events=[("system.recovered", 30, signed(2, f14=[{1: 9, 2: 1, 3: 0, 4: bytes(32)}], f15=1))], trusted=(A,))
        self.keys("an unknown field", 14, events=[("system.recovered", 30, signed(2, f21=1))])
        self.keys("with a feature level and lost events", events=[("system.recovered", 30, signed(2, f19=9, f20=3))], trusted=(A,))
        self.keys("recovered, with agents stopped", events=[("system.recovered", 30, signed(2, f18=True))], trusted=(A,))
        restored = ("system.restored", 30, signed(1, f11=[D.id], f12=new, f13=LOG_VKEY))
        everybody = [line for n in (A, B, C) for line in interval(n, "-", START + 90)]
        spans = [f"valid {LOG_VKEY} {START - 30} -", f"log {old}", f"valid {old} - {START + 90}", f"until {old} 1"]
        begins = interval(D, START - 30, "-")
        kept = {"log_key": old, "trusted": (A, B, C, D)}
        self.keys("restored", 0, events=[restored], lines=[*everybody, *begins, *spans], signer=D, **kept)
        self.keys("restored, without the old keys", 0, events=[restored], lines=[*begins, spans[0]], signer=D, log_key=old, trusted=(D,))
        self.keys("restored, the old log key for ever", 13, events=[restored], lines=[*everybody, *begins, *spans[:2], spans[3]], signer=D, **kept)
        self.keys("restored, heads of the old log key without end", 13, events=[restored], lines=[*everybody, *begins, *spans[:3]], signer=D, **kept)
        further = [*spans[:3], f"until {old} 2"]
        self.keys("restored, too many heads of the old log key", 13, events=[restored], lines=[*everybody, *begins, *further], signer=D, **kept)
        self.keys("restored, an old node for ever", 13, events=[restored], lines=[*everybody[2:], *begins, *spans], signer=D, **kept)
        self.keys("restored, a new node not trusted", 13, events=[restored], lines=[*spans[:1]], log_key=old, trusted=())
        other = ("system.restored", 30, signed(1, f11=[D.id], f12=new, f13=vkey("elsewhere/spine", 1, E.ed)))
        self.keys("restored under another origin", 14, events=[other], lines=[*begins, spans[0]], signer=D, log_key=old, trusted=(D,))
        self.keys("restored without a log key", 14, events=[("system.restored", 30, signed(1))], log_key=old)
        self.keys("continued without what was signed", events=[restored], change=lambda f: f[:-1], skipped=True)

    def test_log_key_rotation(self):
        old, third = vkey("forged/spine", 1, E.ed), vkey("forged/spine", 1, D.ed)
        public = base64.b64decode(LOG_VKEY.split("+", 2)[2])[1:]
        add = ("admin.log_key.add", 10, {1: public, 2: E.ed, 3: bytes(64)})
        retire = ("admin.log_key.retire", 30, {1: E.ed})
        both = [f"valid {LOG_VKEY} {START - 50} -", f"log {old}"]
        ended = [*both, f"valid {old} - {START + 90}"]
        self.keys("added", events=[add], lines=both, log_key=old)
        self.keys("added, trusted too early", 13, events=[add], lines=both[1:], log_key=old)
        self.keys("retired", events=[add, retire], lines=ended, log_key=old)
        self.keys("retired, trusted forever", 13, events=[add, retire], lines=both, log_key=old)
        last = ("admin.log_key.retire", 40, {1: public})
        self.keys("the last key stays", events=[add, retire, last], lines=ended, log_key=old)
        more = ("admin.log_key.add", 20, {1: D.ed, 2: E.ed, 3: bytes(64)})
        self.keys("a third key", 13, events=[add, more], lines=[*both, f"log {third}", f"valid {third} {START} -"], log_key=old)
        self.keys("a short key", 14, events=[("admin.log_key.retire", 30, {1: b"x"})])

    def test_bad_bodies(self):
        self.keys("vote for a stranger", 14, events=[("admin.member", 20, {1: 2, 2: D.id})])
        self.keys("vote without cosigning keys", 14, events=[("admin.node.add", 10, D.add_body(False)), ("admin.member", 20, {1: 2, 2: D.id})])
        self.keys("added twice", 14, events=[("admin.node.add", 10, D.add_body()), ("admin.node.add", 11, D.add_body())])
        self.keys("a founder's keys changed", 14, events=[("admin.node.add", 10, E.add_body() | {1: C.id})])
        self.keys("one cosigning key", 14, events=[("admin.node.add", 10, {k: v for k, v in D.add_body().items() if k != 7})])
        self.keys("unknown field", 14, events=[("admin.node.add", 10, D.add_body() | {9: 1})])
        self.keys("empty address", 14, events=[("admin.member", 10, {1: 3, 2: C.id, 3: ""})])
        self.keys("body of a removal left out", events=[("admin.member", 10, {1: 3, 2: C.id})], change=lambda f: f[:-1], skipped=True)


class Times(Case):
    def times(self, label, order, code=0, step="", first=None, **header):
        ledger = Ledger([A], slot=1)
        for kind, seconds in order:
            ledger.seal(seconds) if kind == "seal" else ledger.leaf("x", seconds)
        self.check(label, ledger.completeness(ledger.checkpoint([A], 5000), first, **header), ledger.trust([A]), code, step)

    def test_leaves(self):
        for label, inside, code in (
            ("inside", [12, 13], 0),
            ("none", [], 0),
            ("at the start epoch's time", [10, 12], 0),
            ("before the start epoch", [9.5, 12], 11),
            ("at the end epoch's time", [20], 0),
            ("after the end epoch", [20.001], 11),
            ("twice one time", [12, 12], 11),
            ("decreasing", [13, 12], 11),
        ):
            order = [("leaf", 1), ("seal", 10), *(("leaf", t) for t in inside), ("seal", 20)]
            self.times(label, order, code, "leaves" if code else "", first=0)

    def test_period(self):
        order = [("leaf", 1), ("seal", 10), ("leaf", 12), ("seal", 20)]
        at = lambda seconds, ns=0: (START + seconds) * NS + ns  # noqa: E731
        self.times("from inside", order, first=0, f6=at(11))
        self.times("from before the start epoch", order, 12, "epochs", first=0, f6=at(10, -1))
        self.times("to after the end epoch", order, 12, "epochs", first=0, f7=at(20, 1))
        self.times("to before from", order, 14, "file", first=0, f6=at(20), f7=at(19))
        self.times("of another slot", order, 11, "heads tree", f5=2)
        self.times("of another cell", order, 11, "heads tree", f4=2)
        self.times("of another tenant", order, 11, "heads tree", f3=b"\2" * 16)
        self.times("one leaf fewer", order, 11, "heads tree", f9=1)
        self.times("compact range left out", order, 12, "leaves", first=0, f10=None)
        self.times("epochs in reverse", [("leaf", 1), ("seal", 30), ("leaf", 31), ("seal", 20)], 12, "epochs", first=0, f6=at(20), f7=at(20))


class Endorsement(Case):
    def endorsed(self, label, code=0, *, lines=(), quorum="any", cosigners=(A, B), at=5000, trusted=(A, B, C)):
        ledger = Ledger([A], slot=1)
        ledger.leaf("x", 1)
        ledger.seal(10)
        trust = ledger.trust(list(trusted), *lines, quorum=quorum)
        self.check(label, ledger.completeness(ledger.checkpoint(list(cosigners), at)), trust, code, "checkpoint" if code else "")

    def test_quorum(self):
        self.endorsed("any")
        self.endorsed("2 of 3", quorum="2")
        self.endorsed("3 of 3", 13, quorum="3")
        self.endorsed("nobody", 13, cosigners=())
        self.endorsed("none is asked for", cosigners=(), trusted=())
        self.endorsed("a stranger does not count", 13, cosigners=(D,))
        self.endorsed("one cosigner twice", 13, cosigners=(A, A))

    def test_time(self):
        self.endorsed("time 0", 13, at=-START)
        self.endorsed("time 1", at=1 - START)
        self.endorsed("last second of 9999", at=253402300799 - START)
        self.endorsed("the year 10000", 13, at=253402300800 - START)

    def test_interval(self):
        late = START + 5000
        self.endorsed("cosigners in time", quorum="2", lines=interval(A, late, late + 1))
        self.endorsed("a cosigner too early", 13, quorum="2", lines=interval(A, late + 1, "-"))
        self.endorsed("a cosigner too late", 13, quorum="2", lines=interval(A, "-", late))
        self.endorsed("log key from the spine leaf on", lines=[f"valid {LOG_VKEY} {START + 10} {late + 1}"])
        self.endorsed("log key after the spine leaf, as a restored ledger's", lines=[f"valid {LOG_VKEY} {START + 11} -"])
        self.endorsed("log key until after the spine leaf", cosigners=(), trusted=(), lines=[f"valid {LOG_VKEY} - {START + 11}"])
        self.endorsed("log key until the spine leaf", 13, cosigners=(), trusted=(), lines=[f"valid {LOG_VKEY} - {START + 10}"])
        self.endorsed("log key until the cosignature", 13, lines=[f"valid {LOG_VKEY} - {late}"])
        self.endorsed("the last head before a restore", lines=[f"until {LOG_VKEY} 1"])
        self.endorsed("a head that a restore has left behind", 13, lines=[f"until {LOG_VKEY} 0"])


class FirstLeaf(Case):
    def system(self, label, fill, code, step="keys"):
        ledger = Ledger([A, B, C])
        fill(ledger)
        ledger.seal(1000)
        self.check(label, ledger.completeness(ledger.checkpoint([A], 1001)), ledger.trust([A, B, C]), code, step)

    def test_order(self):
        self.system("no genesis", lambda g: g.event("x", 1, {}), 13)
        self.system("no leaf", lambda g: None, 13)
        self.system("genesis second", lambda g: (g.event("x", 1, {}), g.found(2)), 14)
        self.system("two geneses", lambda g: (g.found(1), g.found(2)), 14)
        self.system("genesis refused", lambda g: g.leaf("system.genesis", 1, g.genesis, f14={1: 1}), 13)
        self.system("another body", lambda g: g.leaf("system.genesis", 1, encode({})), 14)


if __name__ == "__main__":
    unittest.main()
