"""span.py PAGE PREFIX: the one code span of docs/runbooks/PAGE.md that begins so; span.py PAGE: all of its commands."""
import re
import sys

WANTED = ("creto ", "systemctl ", "journalctl ", "df ", "du ")
with open(f"/mnt/runbooks/{sys.argv[1]}.md", encoding="utf-8") as f:
    prose = re.sub(r"(?ms)^```.*?^```", "", f.read())
spans = {" ".join(s.split()) for s in re.findall(r"`([^`]+)`", prose)}
if len(sys.argv) < 3:
    print("\n".join(sorted(s for s in spans if s.startswith(WANTED))))
    sys.exit()
found = [s for s in spans if s.startswith(sys.argv[2])]
exact = [s for s in found if s == sys.argv[2]]
if len(exact or found) != 1:
    sys.exit(f"{sys.argv[1]}.md has {len(found)} commands that begin with {sys.argv[2]!r}")
print((exact or found)[0])
