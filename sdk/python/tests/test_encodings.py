"""Trust files in encodings other than UTF-8."""

import tempfile
import unittest
from pathlib import Path

from creto_verify import TrustError, load_trust

ORIGINAL = Path(__file__).parents[1] / "testdata" / "dev" / "trust.txt"


class TrustEncodings(unittest.TestCase):
    def load(self, data):
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder, "trust.txt")
            path.write_bytes(data)
            return load_trust(path)

    def test_comment_in_any_encoding(self):
        self.assertEqual(self.load(b"# Zo\xeb\n" + ORIGINAL.read_bytes()).fingerprint(), load_trust(ORIGINAL).fingerprint())

    def test_refusal_says_to_save_as_utf8(self):
        text = ORIGINAL.read_text("utf-8")
        for data in (text.encode("utf-32"), text.encode("utf-16-le"), text.encode("utf-16")[:-1], b"# Zo\xeb\r\n" + text.encode()):
            with self.assertRaisesRegex(TrustError, "trust.txt is not UTF-8 text; save it as UTF-8"):
                self.load(data)
