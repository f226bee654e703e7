"""The same answer as the program creto, on thousands of files that neither has seen: step, class, exit code, and the whole report.

CRETO_BINARY names the program; CRETO_STRIDE=1 compares every file instead of a sample.
"""

import html
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from creto_verify import TrustError, cbor, load_trust, verify_file
from creto_verify.prooffile import TLOG_PROOF_MAGIC, parse_container
from creto_verify.text import id_text
from tests import mutate
from tests.paths import TESTDATA, binary, vectors

STRIDE = int(os.environ.get("CRETO_STRIDE", "0"))
# What the two may say in words of their own: details, and the order in which a list of keys is built.
FIELDS = ("kind", "ok", "statement", "not_proved", "as_of", "epoch", "test", "subject", "period", "keys", "outside")


def answer(report: dict) -> dict:
    failure = report.get("failure")
    steps = [(s["name"], s["ok"], s.get("skipped", False)) for s in report["steps"]]
    if failure is not None:
        return {"steps": steps, **{k: failure[k] for k in ("step", "class", "exit_code")}}
    return {"steps": steps, **{k: report.get(k) for k in FIELDS}}


def trust_file() -> bytes:
    """A trust file with every kind of line."""
    lines = (TESTDATA / "dev" / "trust.txt").read_bytes().splitlines()
    names = [line.split()[1] for line in lines if line.startswith(b"witness")]
    pq = next(line for line in lines if b"-pq " in line)
    log = next(line for line in lines if line.startswith(b"log"))
    kept = [lines[0], b"# keys", log + b" https://log.example", *(line for line in lines if b"-ed dev" in line), pq]
    ed = [name for name in names if name.endswith(b"-ed")]
    kept += [b"group g 2 " + ed[0] + b" " + ed[1], b"group h any g " + pq.split()[1], b"group all all h " + ed[2]]
    kept += [line for line in lines if line.startswith(b"receipt_key")]
    kept += [b"valid " + ed[0] + b" 0 1800000000", b"valid " + log.split()[1] + b" 5 -", b"until " + log.split()[1] + b" 1000000", b"audited 2", b"quorum all"]
    return b"".join(line + b"\n" for line in kept)


class Differential(unittest.TestCase):
    def setUp(self):
        self.program = binary(self)
        self.v = json.loads(vectors(self, "ledger.json").read_text())
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.trust_path = self.folder / "trust.txt"
        self.trust_path.write_text(self.v["trust"])
        self.trust = load_trust(self.trust_path)

    def file(self, name: str) -> bytes:
        return bytes.fromhex(next(f["bytes"] for f in self.v["files"] if f["name"] == name))

    def compare(self, files):
        paths, labels = [], []
        for label, data in files:
            path = self.folder / f"{len(paths):06d}"
            path.write_bytes(data)
            paths.append(path)
            labels.append(label)
        self.assertGreater(len(paths), 10)
        for at in range(0, len(paths), 300):
            part = paths[at : at + 300]
            command = [self.program, "verify", *part, "--trust", self.trust_path, "-o", "json"]
            theirs = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)
            for path, label, their in zip(part, labels[at:], theirs, strict=False):
                ours = json.loads(json.dumps(verify_file(path, self.trust).to_json()))
                self.assertEqual(answer(ours), answer(their), f"{label}: {their.get('failure')} against {ours.get('failure')}")
                path.unlink()

    def test_vectors(self):
        self.compare((f["name"], bytes.fromhex(f["bytes"])) for f in self.v["files"])

    def test_no_kind_passes_for_what_was_not_asked(self):
        """Whoever hands over a file chooses its kind: a public checkpoint must not pass for the proof of a leaf or of a period."""
        names = ("event signed alone", "receipt", "complete from the first leaf", "second epoch extends the first", "audit of both epochs")
        files = {name: self.file(name) for name in names}
        files["checkpoint"] = self.v["checkpoint"].encode()
        fields = list(cbor.decode(parse_container(self.file("event signed alone")).body).values())
        at = next(i for i, f in enumerate(fields) if isinstance(f, bytes) and f.startswith(TLOG_PROOF_MAGIC))
        entry, files["tlog-proof"] = fields[at - 1], fields[at]  # the spine's leaf and its proof
        (self.folder / "entry").write_bytes(entry)
        for name, data in files.items():
            path = self.folder / name
            path.write_bytes(data)
            for flags, asked in (
                ([], {}),
                (["--index", "777"], {"index": 777}),
                (["--tenant", id_text(b"x" * 16)], {"tenant": b"x" * 16}),
                (["--from", "1970-01-01T00:00:05Z"], {"begin": 5 * 10**9}),
                (["--to", "1970-01-01T00:00:05Z"], {"end": 5 * 10**9}),
            ):
                with self.subTest(name, flags=flags):
                    command = [self.program, "verify", path, "--trust", self.trust_path, "--leaf", self.folder / "entry", *flags]
                    theirs = subprocess.run(command, capture_output=True, check=False).returncode
                    ours = answer(verify_file(path, self.trust, entry=entry, **asked).to_json()).get("exit_code", 0)
                    self.assertEqual((theirs, ours), (11, 11) if flags else (0, 0))

    def test_event(self):
        for name in ("event signed alone", "event of a batch", "event of a batch, erased", "system leaf"):
            self.compare(mutate.proof_files(self.file(name), STRIDE or 13))

    def test_receipt(self):
        self.compare(mutate.proof_files(self.file("receipt"), STRIDE or 7))

    def test_consistency(self):
        for name in ("second epoch extends the first", "second epoch does not extend the first"):
            self.compare(mutate.proof_files(self.file(name), STRIDE or 3))

    def test_evidence(self):
        for name in ("fork: two roots at one size", "fork: another root at a smaller size"):
            self.compare(mutate.proof_files(self.file(name), STRIDE or 5))
        for name in ("audit of both epochs", "audit that found a bad signature"):
            self.compare(mutate.proof_files(self.file(name), STRIDE or 3))

    def test_completeness(self):
        for name in ("complete from the first leaf", "complete between two epochs"):
            self.compare(mutate.completeness_files(self.file(name), STRIDE or 31))

    def test_flips(self):
        for file in self.v["files"]:
            self.compare(mutate.flips(bytes.fromhex(file["bytes"]), STRIDE or 89))
        self.compare(mutate.flips(self.v["checkpoint"].encode(), STRIDE or 7))

    def test_trust_files(self):
        """The same trust files are read, and their twelve words are the same. One run of the program reads one of them."""
        (self.folder / "file").write_bytes(self.file("receipt"))
        (self.folder / "as it is").write_bytes(trust_file())
        words = self.words_of("as it is")
        self.assertIsNotNone(words)
        accepted = 0
        for label, data in mutate.trust_files(trust_file(), 7 if STRIDE == 1 else 43):
            (self.folder / "changed").write_bytes(data)
            try:
                ours = load_trust(self.folder / "changed").fingerprint()
                accepted += 1
            except TrustError:
                ours = None
            self.assertEqual(ours, self.words_of("changed"), label)
        self.assertGreater(accepted, 5)

    def words_of(self, trust: str) -> str | None:
        """The twelve words of a trust file, or None if the program refuses it."""
        path = self.folder / "words.json"
        path.unlink(missing_ok=True)
        command = [self.program.resolve(), "verify", "file", "--trust", trust, "--report", path.name]
        run = subprocess.run(command, capture_output=True, check=False, cwd=self.folder)
        if path.exists():
            return json.loads(path.read_text("utf-8"))["trust_fingerprint"]
        self.assertIn(b"malformed trust file", run.stderr)
        return None

    def report(self, command, ending: str, names: list[str]) -> str:
        path = self.folder / f"report{ending}"
        env = {**os.environ, "PYTHONPATH": str(Path(__file__).resolve().parent.parent)}
        command = [*command, *names, "--trust", "trust.txt", "--report", path.name]
        subprocess.run(command, capture_output=True, check=False, cwd=self.folder, env=env)
        return path.read_text("utf-8")

    def test_reports(self):
        """Both write the same report, but for the time, the program and the details of steps."""
        names = ["event of a batch", "receipt", "complete from the first leaf", "second epoch extends the first", "path too short"]
        for name in names:
            (self.folder / name).write_bytes(self.file(name))
        ours = [sys.executable, "-m", "creto_verify"]
        theirs = [self.program.resolve(), "verify"]
        mine, other = (json.loads(self.report(c, ".json", names)) for c in (ours, theirs))
        for r in (mine, other):
            r.pop("made"), r.pop("program")
            for entry in r["files"]:
                entry.update(answer(entry))
                for words in ("failure", "hint"):
                    entry.pop(words, None)
        self.assertEqual({**mine, "files": None}, {**other, "files": None})
        for a, b in zip(mine["files"], other["files"], strict=True):
            for key in ("file", "bytes", "sha256", "steps", *(FIELDS if a["ok"] else ())):
                self.assertEqual(a.get(key), b.get(key), f"{a['file']}: {key}")
        pages = []
        for command in (ours, theirs):
            page = self.report(command, ".html", names[:4])
            page = re.sub(r"<h3>Steps</h3>.*?</table>", "", page, flags=re.DOTALL)
            page = re.sub(r'<title>.*?</title>|<tr><th scope="row">Created</th>.*?</tr>|<style>.*?</style>', "", page, flags=re.DOTALL)
            pages.append(" ".join(html.unescape(re.sub(r"<[^>]*>", " ", page)).split()))
        self.assertEqual(*pages)


if __name__ == "__main__":
    unittest.main()
