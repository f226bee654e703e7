"""Call and approval evidence: the shared vectors (test/vectors/evidence), and the command line."""

import contextlib
import io
import json
import tempfile
import unittest
from pathlib import Path

from creto_verify import Asked, Report, load_trust
from creto_verify.__main__ import main
from creto_verify.verify import verify_stream
from tests.paths import vectors

SALT = "07" + "00" * 15


class Evidence(unittest.TestCase):
    def setUp(self):
        self.root = vectors(self, "evidence")
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.temp = Path(folder.name)

    def test_manifest(self):
        cases = json.loads((self.root / "manifest.json").read_bytes())["cases"]
        self.assertGreater(len(cases), 100)
        trusts = {name: load_trust(self.root / name) for name in {case["trust"] for case in cases}}
        for case in cases:
            with self.subTest(f"{case['file']}: {case['what']}"):
                data = bytearray((self.root / case["file"]).read_bytes())
                for at, count, put in reversed(case.get("cuts", [])):
                    data[at : at + count] = bytes.fromhex(put)
                report = Report(case["file"])
                verify_stream(report, io.BytesIO(data), trusts[case["trust"]], Asked())
                got = report.to_json()
                failure = got.get("failure", {})
                verdict = (report.exit_code, failure.get("step"), failure.get("class"))
                self.assertEqual(verdict, (case["exit_code"], case.get("step"), case.get("class")), failure.get("detail"))
                self.assertEqual("needs a newer version" in report.advice(), case.get("needs_newer_version", False))
                shows = case.get("shows", {})
                self.assertEqual({member: got[report.kind].get(member) for member in shows}, shows)

    def run_main(self, name, *args):
        """Verify a recorded file or a path. Returns the exit code and the output."""
        out = io.TextIOWrapper(io.BytesIO(), encoding="utf-8")
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(out):
            code = main([str(self.root / "cluster" / name), *map(str, args), "--trust", str(self.root / "cluster/trust.txt")])
        out.seek(0)
        return code, out.read()

    def expect(self, name, args, code, *parts):
        got, text = self.run_main(name, *args)
        self.assertEqual(got, code, text)
        for part in parts:
            self.assertIn(part, text)
        return text

    def test_shows_the_essentials(self):
        page = self.temp / "report.html"
        self.expect("settled.creto-call", [], 0, '"ada"', '"bot"', "model       gpt-5", "0.003816667 USD")
        self.expect("allowed.creto-approval", ["--report", page], 0, '"ada"', '"bot"', r'"git push\n# é"', "policy, without approval", "(gpt-5)")
        self.assertIn("&quot;git push", page.read_text("utf-8"))
        self.expect("passkeys.creto-approval", [], 0, 'approve by "dee"', "assurance passkey")
        self.expect("erased.creto-approval", [], 0, "parameters  erased")

    def test_keys_have_the_roles_that_go_reports(self):
        text = self.expect("passkeys.creto-approval", [], 0)
        self.assertRegex(text, r"authority .*1fa4f7")
        self.assertRegex(text, r"node .*56f651")

    def test_what_was_asked(self):
        for name in ("settled.creto-call", "denied.creto-approval"):
            index = int(json.loads(self.run_main(name, "-o", "json")[1])[0]["subject"]["index"])
            self.expect(name, ["--index", index], 0)
            self.expect(name, ["--index", index + 1], 11)
            self.expect(name, ["--tenant", "ae" + "a" * 24], 11)
            self.expect(name, ["--from", "2026-01-01T00:00:00Z"], 11)
            report = Report(name)
            with (self.root / "cluster" / name).open("rb") as file:
                verify_stream(report, file, load_trust(self.root / "cluster/trust.txt"), Asked(max_age=1, now=2**62))
            self.assertEqual(report.exit_code, 13)

    def test_bodies_of_a_call(self):
        question, answer = self.temp / "question", self.temp / "answer"
        question.write_text("question")
        answer.write_text("answer")
        text = self.expect("settled.creto-call", ["--request", question, "--response", answer, "--salt", SALT], 0)
        self.assertNotIn("the content of", text)
        self.expect("settled.creto-call", ["--request", answer, "--salt", SALT], 14, 'step "request"')
        self.expect("settled.creto-call", ["--response", answer, "--salt", "00" * 16], 14, 'step "response"')
        self.expect("denied.creto-approval", ["--response", answer, "--salt", SALT], 14, "not the evidence of a model call")
        self.expect("settled.creto-call", ["--response", answer], 1, "need --salt")

    def test_directory_is_unsupported(self):
        self.expect(self.temp, [], 14, "UNSUPPORTED", "use `creto verify`")

    def test_unsupported_is_not_a_failure(self):
        file, page = self.temp / "file", self.temp / "report.html"
        file.write_bytes(b"creto-sandbox/v1\n")
        text = self.expect(file, ["--report", page], 14, "UNSUPPORTED", "use `creto verify`")
        self.assertNotIn("FAIL", text + page.read_text("utf-8"))
        [report] = json.loads(self.run_main(file, "-o", "json")[1])
        self.assertEqual((report["ok"], report["unsupported"]), (False, True))
