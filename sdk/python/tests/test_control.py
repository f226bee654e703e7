"""Control records: the directory that the Go tests record, and changed copies of it."""

import contextlib
import csv
import hashlib
import io
import json
import shutil
import tempfile
import tracemalloc
import unittest
from pathlib import Path
from unittest import mock

from creto_verify import cbor, control, control_table, load_trust, verify_file
from creto_verify.__main__ import main
from creto_verify.bodies import Record
from tests.paths import evidence_testdata

RECORD = "record.creto-control"


def sha256(data):
    return hashlib.sha256(data).digest()


def advance(head, link):
    return {1: head[1] + 1, 2: sha256(b"creto/control/v1\0" + head[2] + cbor.encode(link))}


def encode(frames):
    contents = [(tag, cbor.encode(value)) for tag, value in frames]
    return control.MAGIC + b"".join(tag + len(data).to_bytes(4, "big") + data for tag, data in contents)


class Directory(unittest.TestCase):
    def setUp(self):
        self.trust_path = evidence_testdata(self, "controls-trust.txt")
        self.trust = load_trust(self.trust_path)
        temp = tempfile.TemporaryDirectory()
        self.addCleanup(temp.cleanup)
        self.temp = Path(temp.name)
        self.dir = shutil.copytree(evidence_testdata(self, "controls"), self.temp / "controls")
        self.data = (self.dir / RECORD).read_bytes()
        self.frames, at = [], len(control.MAGIC)
        while at < len(self.data):
            end = at + 5 + int.from_bytes(self.data[at + 1 : at + 5], "big")
            self.frames.append((self.data[at : at + 1], cbor.decode(self.data[at + 5 : end])))
            at = end
        self.header = self.frames[0][1]
        self.requests_start = max(i for i, (tag, _) in enumerate(self.frames) if tag == b"S")
        self.entries = [value for tag, value in self.frames[self.requests_start :] if tag == b"E"]

    def verify(self, frames=None, **asked):
        """Verify the record file alone, so that approvals.csv cannot be what fails."""
        (self.dir / RECORD).write_bytes(encode(self.frames if frames is None else frames))
        return verify_file(self.dir / RECORD, self.trust, **asked)

    def verify_restated(self, fields=None):
        """Verify self.frames as if the ledger had counted them. The statement's proof is mocked."""
        heads = []
        for tag, value in self.frames:
            if tag == b"S":
                heads.append(value)
            elif tag == b"E":
                heads[-1] = advance(heads[-1], value[1])
        self.header[4] = cbor.encode({1: heads, **(fields or {})})
        prove = control.Prover.prove

        def restate(*args, **kwargs):
            entry = prove(*args, **kwargs)
            entry.leaf = Record(detail=sha256(self.header[4]))
            return entry

        with mock.patch.object(control.Prover, "prove", restate):
            return self.verify()

    def assert_fails(self, report, *classes):
        self.assertIsNotNone(report.failure)
        self.assertIn(report.failure.failure_class, classes, report.failure)
        self.assertFalse(report.failure.newer, report.failure)

    def run_main(self, *args):
        out = io.TextIOWrapper(io.BytesIO(), encoding="utf-8")
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(out):
            code = main([*map(str, args), "--trust", str(self.trust_path)])
        out.seek(0)
        return code, out.read()

    def test_valid(self):
        code, text = self.run_main(self.dir, "--report", self.temp / "report.html")
        self.assertEqual(code, 0, text)
        self.assertIn("except for 4 files", text.splitlines()[0])
        self.assertIn("not checked report.html, periods.csv, changes.csv, gaps.csv, names", text)
        self.assertNotRegex(text, r"(?m)^  ok .*(report\.html|(periods|changes|gaps)\.csv)")
        self.assertIn("not checked approvals.csv,", self.run_main(self.dir / RECORD)[1])
        summary = json.loads(self.run_main(self.dir, "-o", "json")[1])[0]["controls"]
        self.assertIn(f"{summary['from']} to {summary['to']}", text)
        for name in ("approvals", "gaps"):
            with open(self.dir / f"{name}.csv", encoding="utf-8-sig", newline="") as file:
                self.assertEqual(summary[name]["rows"], len(list(csv.DictReader(file))))

    def test_after_eviction_erasure_restore_and_retention(self):
        self.trust_path = evidence_testdata(self, "controls-aged-trust.txt")
        code, text = self.run_main(evidence_testdata(self, "controls-aged"))
        self.assertEqual(code, 0, text)
        self.assertIn("INCOMPLETE", text)

    def test_other_directory_is_unsupported_with_a_report(self):
        code, text = self.run_main(self.temp, "--report", self.temp / "report.html")
        self.assertEqual(code, 14, text)
        self.assertIn("UNSUPPORTED", text)

    def test_other_file_as_record(self):
        (self.dir / RECORD).write_bytes(self.header[3])
        self.assert_fails(verify_file(self.dir, self.trust), "damaged")

    def test_asked(self):
        self.assertTrue(self.verify(begin=self.header[1], end=self.header[2]).ok)
        for asked in ({"begin": self.header[1] + 1}, {"end": 1}, {"tenant": b"x" * 16}):
            self.assert_fails(self.verify(**asked), "not-what-was-asked")

    def test_frame_removed_or_repeated(self):
        for i, (tag, _) in enumerate(self.frames):
            for copies in (0, 2) if tag != b"N" else ():
                with self.subTest(frame=i, copies=copies):
                    frames = self.frames[:i] + [self.frames[i]] * copies + self.frames[i + 1 :]
                    self.assert_fails(self.verify(frames), "tampering", "damaged")

    def test_frame_edited(self):
        def edits(value):
            if isinstance(value, dict):
                for key, item in value.items():
                    yield from ({**value, key: edit} for edit in edits(item))
            elif isinstance(value, list):
                for i, item in enumerate(value):
                    yield from ([*value[:i], edit, *value[i + 1 :]] for edit in edits(item))
            elif isinstance(value, bytes):
                yield value[:-1] + bytes([value[-1] ^ 1])
            else:
                yield value + ("x" if isinstance(value, str) else 1)

        for i, (tag, value) in enumerate(self.frames):
            for n, edit in enumerate(edits(value) if tag != b"N" else ()):
                if tag == b"H" and (edit[1], edit[2]) != (value[1], value[2]):
                    continue  # another period with the same events is also a valid record
                with self.subTest(frame=i, edit=n):
                    frames = [*self.frames[:i], (tag, edit), *self.frames[i + 1 :]]
                    self.assert_fails(self.verify(frames), "tampering", "damaged")

    def test_names_change_only_the_table(self):
        self.assertTrue(self.verify([f for f in self.frames if f[0] != b"N"]).ok)
        self.assert_fails(verify_file(self.dir, self.trust), "damaged")

    def test_facts_or_event_withheld(self):
        for entry in self.entries:
            for key in entry.keys() & {2, 3}:
                value = entry.pop(key)
                self.assert_fails(self.verify(), "tampering")
                entry[key] = value

    def test_period_edited(self):
        for end in (next(e[1][2] for e in self.entries if 2 in e), 2**62):
            self.header[2] = end
            self.assert_fails(self.verify(), "tampering")

    def test_later_start(self):
        for start in (i for i, (tag, _) in enumerate(self.frames) if tag == b"S"):
            head = self.frames[start][1]
            for i in range(start + 1, len(self.frames)):
                tag, value = self.frames[i]
                if tag == b"S":
                    break
                if tag == b"E":
                    head = advance(head, value[1])
                if tag == b"E" and 2 in value:
                    frames = [*self.frames[:start], (b"S", head), *self.frames[i + 1 :]]
                    self.assert_fails(self.verify(frames), "tampering")

    def test_truncated(self):
        ends = {len(encode(self.frames[:i])) + extra for i in range(len(self.frames)) for extra in (0, 6)}
        for size in (*ends, len(self.data) - 1):
            (self.dir / RECORD).write_bytes(self.data[:size])
            self.assert_fails(verify_file(self.dir, self.trust), "damaged")

    def test_rows(self):
        path = self.dir / "approvals.csv"
        lines = path.read_bytes().splitlines(keepends=True)
        for i, line in enumerate(lines):
            for put in ([], [line, line], [line.replace(b'","', b'x","', 1)]):
                path.write_bytes(b"".join(lines[:i] + put + lines[i + 1 :]))
                report = verify_file(self.dir, self.trust)
                self.assert_fails(report, "damaged")
                self.assertEqual((report.failure.step, report.exit_code), ("files", 14))

    def test_files(self):
        (self.dir / ".DS_Store").touch()
        self.assertTrue(verify_file(self.dir, self.trust).ok)
        (self.dir / "notes.txt").touch()
        self.assert_fails(verify_file(self.dir, self.trust), "extra-file")
        (self.dir / "gaps.csv").unlink()
        self.assert_fails(verify_file(self.dir, self.trust), "damaged")

    def test_unknown_facts_need_a_newer_version_only_if_proved(self):
        entry = next(e for e in self.entries if 2 in e)
        entry[2] = cbor.encode({**cbor.decode(entry[2]), 99: 1})
        entry[1][5] = sha256(entry[2])
        self.assert_fails(self.verify(), "tampering")
        for report in (self.verify_restated(), self.verify_restated({99: 1})):
            self.assertEqual((report.failure.failure_class, report.exit_code), ("malformed", 14))
            self.assertIn("needs a newer version", report.advice())

    def test_incomplete(self):
        begin, end = self.header[1], self.header[2]
        facts = cbor.encode({1: b"x" * 32, 19: end - 1, 20: end + 1})
        link = {1: 10**6, 2: end + 1, 3: "system.tenant.restored", 5: sha256(facts)}
        self.frames.append((b"E", {1: link, 2: facts}))
        request = next(e for e in self.entries if 3 in e)
        del request[3]
        request.pop(4, None)
        report = self.verify_restated({2: begin + 1, 3: end})
        self.assertTrue(report.ok, report.failure)
        self.assertFalse(report.summary["complete"])
        self.assertRegex(report.to_text(""), r"INCOMPLETE.*\(not counted\).*\(restore\).*retention")
        self.assert_fails(self.verify_restated({3: end, 4: True}), "tampering")


class Table(unittest.TestCase):
    @staticmethod
    def add(table, request, state):
        link = Record(request=request, time=0)
        facts = control._decode(cbor.encode({1: bytes(32), 7: state}), "facts")
        table.open(link, facts, {})
        table.update(link, facts)

    def test_order_behind_an_open_request(self):
        for ended, position in ((1000, 0), (1001, 1001)):
            table, order = control_table.ApprovalsTable(), []
            table.digest = Record(update=order.append)
            self.add(table, 1, "pending")
            for request in range(2, 2 + ended):
                self.add(table, request, "expired")
            table.finish()
            self.assertEqual(len(order), ended + 1)
            self.assertTrue(order[position].startswith(b'"1",'))

    def test_memory_is_flat(self):
        table, peaks = control_table.ApprovalsTable(), []
        self.add(table, 1, "pending")
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for request in range(2, 3302):
            self.add(table, request, "expired")
            if request in (1100, 3300):
                peaks.append(tracemalloc.get_traced_memory()[1])
        self.assertLess(peaks[1], 1.2 * peaks[0])

    def test_arguments(self):
        for data, text, state in (
            (None, "", "erased or withheld"),
            (b'{"command":5}', '{"command":5}', "included"),
            (b'{"command":"\\ud800\xff\\t"}', "\ufffd\ufffd\\u0009", "included"),
            (json.dumps({"command": "😀" * 4001}).encode(), "😀" * 4000, "shortened"),
        ):
            body = Record(action=Record(operation="tool.Bash", arguments=b"a"), memory=b"")
            cells = control_table.event_cells(body, {b"a": data} if data else {})
            self.assertEqual((cells.get("arguments", ""), cells["arguments_state"]), (text, state))

    def test_formulas(self):
        self.assertEqual(control_table.csv_line([' "=1', "a;;-b", ""]), b'"\' ""=1","a;;\'-b",""\r\n')
