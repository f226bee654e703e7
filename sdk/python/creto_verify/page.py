"""A report that can be filed: as one HTML page that runs and fetches nothing, or as JSON (`creto verify --report` writes the
same two).

write_report(path, ...) chooses by the ending of the path.
"""

from __future__ import annotations

import hashlib
import json
import os
import unicodedata
from datetime import datetime, timezone
from html import escape

from .errors import CretoError
from .report import Report, meaning
from .text import id_text, time_text
from .trust import Trust

ENDINGS = (".html", ".htm", ".json")
CONTROL_RECORD = "record.creto-control"

_STYLE = """
:root{color-scheme:light}
body{font:15px/1.5 system-ui,sans-serif;max-width:60em;margin:2em auto;padding:0 1em;color:#1a1a1a;background:#fff;overflow-wrap:anywhere}
h1{font-size:1.4em;margin:0 0 .6em}h2{font-size:1.15em;margin-top:2.5em;border-top:1px solid #767676;padding-top:1em}
h3{font-size:1em;margin:1.2em 0 .2em}
.verdict{border:1px solid;border-left-width:.6em;padding:.8em 1em;margin-bottom:1.5em}.verdict h1{margin:0}.verdict p{margin:.5em 0 0;color:#1a1a1a}
table{border-collapse:collapse;width:100%}td,th{text-align:left;vertical-align:top;padding:.25em .7em .25em 0;border-bottom:1px solid #ddd}
th{min-width:6.5em}thead th{font-weight:400;color:#555}caption{text-align:left;font-weight:700;padding:1em 0 .2em}
code,td.k{font-family:ui-monospace,monospace;font-size:.87em}
.ok{color:#0a6b2d}.bad{color:#a01515}.v{font-weight:700}
.sign td{height:2.2em;border-bottom:1px solid #767676}
@media(max-width:38em){body{margin:1em auto}td,th{padding-right:.4em}.s td,.s th,.s tr,.s tbody{display:block;border:0}.s tr{padding:.3em 0;border-bottom:1px solid #ddd}.s td,.s th{padding:0}.s thead{display:none}}
@page{margin:18mm 15mm}
@media print{body{margin:0;padding:0;max-width:none;font-size:10pt}h2,h3,caption{break-after:avoid}tr,.verdict,.sign{break-inside:avoid}.verdict{print-color-adjust:exact}}
"""


def file_hash(path: str | os.PathLike) -> tuple[int, str]:
    """Size and SHA-256 of a file, read piece by piece. For a directory, those of its control record, or (0, "") without one."""
    if os.path.isdir(path):
        path = os.path.join(path, CONTROL_RECORD)
        if not os.path.isfile(path):
            return 0, ""
    digest, size = hashlib.sha256(), 0
    with open(path, "rb") as file:
        while piece := file.read(1 << 20):
            digest.update(piece)
            size += len(piece)
    return size, digest.hexdigest()


def quorum_text(trust: Trust) -> str:
    """What a trust file asks of a checkpoint, with the groups that its quorum rests on."""
    audits = f"; exports audited by {trust.audited} nodes" if trust.audited else ""
    if trust.quorum is None:
        return "none" + audits
    text, waiting, seen = [trust.quorum], [trust.quorum], set()
    while waiting:
        group = trust.groups.get(waiting.pop(0))
        if group is not None and group.name not in seen:
            seen.add(group.name)
            text.append(f"{group.name}: {group.threshold} of {', '.join(group.members)}")
            waiting += group.members
    return "; ".join(text) + audits


def trusted_keys(trust: Trust) -> list[dict]:
    """The keys of a trust file, in its order."""
    keys = [("log", k.name, k.key_id.hex()) for k in trust.logs]
    keys += [("cosigner", k.name, k.key_id.hex()) for k in trust.witnesses.values()]
    keys += [("receipts", id_text(node), key.hex()) for node, key in trust.receipt_keys]
    return [{"role": role, "name": name, "id": key} for role, name, key in keys]


def asked_for(
    tenant: bytes | None = None,
    index: int | None = None,
    begin: int | None = None,
    end: int | None = None,
    max_age: int | None = None,
    audits: tuple[bytes, ...] = (),
) -> list[str]:
    """What was demanded of the proofs beyond that they hold, in words."""
    out = []
    if tenant is not None:
        out.append(f"tenant {id_text(tenant)}")
    if index is not None:
        out.append(f"leaf {index}")
    if begin is not None:
        out.append(f"from {time_text(begin)}")
    if end is not None:
        out.append(f"to {time_text(end)}")
    if max_age:
        out.append(f"not older than {max_age // 10**9} s")
    out += [f"checked against the audit file with SHA-256 {hashlib.sha256(a).hexdigest()}" for a in audits]
    return out


def write_report(
    path: str,
    reports: list[Report],
    hashes: list[tuple[int, str]],
    trust: Trust,
    trust_path: str,
    asked: list[str],
    program: str,
) -> None:
    """Write what was verified. hashes: size and SHA-256 of each file. Raises CretoError for another ending, OSError."""
    ending = os.path.splitext(path)[1]
    if ending not in ENDINGS:
        raise CretoError(f"--report {path} is neither .html nor .json")
    content = {
        "made": datetime.now(timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ"),
        "program": program,
        "ledger_id": trust.ledger_id.hex(),
        "trust_file": trust_path,
        "trust_sha256": file_hash(trust_path)[1],
        "trust_fingerprint": trust.fingerprint(),
        "quorum": quorum_text(trust),
        "trusted_keys": trusted_keys(trust),
        "asked": asked,
        "ok": all(r.ok for r in reports),
        "verdict": "pass" if all(r.ok for r in reports) else "fail",  # the caller has named the trust file
        "files": [{"bytes": size, "sha256": sha, **r.to_json()} for r, (size, sha) in zip(reports, hashes, strict=True)],
    }
    text = json.dumps(content, indent=2, ensure_ascii=False) + "\n" if ending == ".json" else _page(content, reports)
    with open(path, "wb") as file:
        file.write(text.encode("utf-8", "surrogateescape").decode("utf-8", "replace").encode("utf-8"))


def _shown(text: object) -> str:
    """Text as part of the page: escaped, and nothing in it that turns or hides what is shown."""
    plain = "".join(f"\\u{ord(c):04x}" if unicodedata.category(c) in ("Cc", "Cf", "Zl", "Zp") and c not in "\n\t" else c for c in str(text))
    return escape(plain)


def _table(rows: list[tuple]) -> str:
    """Rows with a name before each."""
    return '<table class="s">' + "\n".join(_row(*r) for r in rows) + "</table>"


def _columns(names: tuple[str, ...], rows: str, caption: str = "", stacked: bool = True) -> str:
    """Rows of cells under names. stacked: on a narrow screen one cell stands under the other."""
    head = "".join(f'<th scope="col">{name}</th>' for name in names)
    title = f"<caption>{caption}</caption>" if caption else ""
    kind = ' class="s"' if stacked else ""
    return f"<table{kind}>{title}<thead><tr>{head}</tr></thead><tbody>{rows}</tbody></table>"


def _row(name: str, value: object, css: str = "") -> str:
    return f'<tr><th scope="row">{_shown(name)}</th><td{css}>{_shown(value)}</td></tr>'


def _cells(*cells: tuple[object, str]) -> str:
    return "<tr>" + "".join(f"<td{css}>{_shown(value)}</td>" for value, css in cells) + "</tr>"


def _list(title: str, lines: list[str]) -> str:
    return f"<h3>{title}</h3><ul>" + "".join(f"<li>{_shown(line)}</li>" for line in lines) + "</ul>" if lines else ""


_CODE = ' class="k"'


def _file(entry: dict, report: Report) -> str:
    if report.unsupported:
        return f'<h2>{_shown(report.file)}</h2><p class="v">{report.verdict}</p><p>Nothing was checked: {_shown(report.steps[-1].detail)}.</p>'
    verdict, css = report.verdict, "ok" if report.ok else "bad"
    parts = [
        f"<h2>{_shown(report.file)}</h2>",
        f'<p class="v {css}">{verdict} ({_shown(report.kind)} file)</p>',
        f"<p>{entry['bytes']} bytes, SHA-256 <code>{entry['sha256']}</code></p>",
    ]
    if report.outside and report.ok:
        parts.insert(2, f"<p>{_shown(report.outside)}</p>")
    if report.failure is not None:
        f = report.failure
        parts.append(
            _table(
                [
                    ("Failed at", f"{f.step} (exit code {f.exit_code})"),
                    ("Error", f.detail),
                    ("This means", meaning(f.failure_class)),
                    ("Next", report.advice()),
                ]
            )
        )
    if report.facts:
        parts.append(f"<h3>{report.kind.capitalize()}</h3>" + _table([(label.capitalize(), value) for label, value in report.facts]))
    parts.append(_list("Proved", report.statement))
    parts.append(f"<p>As of {_shown(report.as_of)}." + (" This is a test ledger, whose clock can be moved." if report.test else "") + "</p>")
    if report.ok and report.period is not None:
        parts.append(_list("Totals", [line.strip() for line in report.sums()]))
    if report.ok and report.subject is not None:
        s = report.subject
        quality = f" ({s['time_quality']})" if s.get("time_quality") else ""
        rows = [("Tenant", s["tenant"], _CODE), ("Index", s["index"]), ("Time", s["time"] + quality)]
        rows += [("Kind", s.get("kind", "")), ("Outcome", s["outcome"])]
        rows += [(title, s[key], _CODE) for title, key in (("Agent", "agent"), ("Account", "account")) if s.get(key)]
        rows += [("Chain", link, _CODE) for link in s.get("chain", [])]
        rows += sorted(s.get("quantities", {}).items())
        rows.append(("Leaf hash", s["leaf_hash"], _CODE))
        parts.append("<h3>Leaf</h3>" + _table(rows))
    marks = [("skipped", "") if s.skipped else ("ok", ' class="ok"') if s.ok else ("FAIL", ' class="bad"') for s in report.steps]
    steps = "".join(_cells(mark, (s.name, ""), (s.detail, "")) for mark, s in zip(marks, report.steps, strict=True))
    parts.append("<h3>Steps</h3>" + _columns(("Result", "Step", "What was checked"), steps, stacked=False))
    if report.keys:
        keys = "".join(_cells((k.role, ""), (k.name, _CODE), (k.id, _CODE), (k.time, "")) for k in report.keys)
        parts.append("<h3>Signing keys</h3>" + _columns(("Role", "Name", "Key", "Signed"), keys))
    parts.append(_list("Not proved", report.not_proved))
    return "\n".join(p for p in parts if p)


def verdict(reports: list[Report]) -> str:
    """The first line of a report."""
    unsupported, count = sum(r.unsupported for r in reports), len(reports)
    failed = sum(not r.ok for r in reports) - unsupported
    if unsupported and not failed:
        return f"UNSUPPORTED, this verifier cannot check {unsupported} of {count} files"
    if not failed:
        return "PASS, the file is valid" if count == 1 else f"PASS, all {count} files are valid"
    return "FAILED, the file did not verify" if count == 1 else f"FAILED, {failed} of {count} files did not verify"


def _failed(report: Report) -> str:
    f = report.failure
    if f is None or report.unsupported:
        return ""
    return (
        f"<p><b>{_shown(report.file)}</b>, step {_shown(f.step)}: {_shown(f.detail)}. <b>This means:</b> {_shown(meaning(f.failure_class))}. "
        f"<b>Next:</b> {_shown(report.advice())}.</p>\n"
    )


def _page(content: dict, reports: list[Report]) -> str:
    ok = content["ok"]
    head = [
        ("Created", f"{content['made']} by {content['program']}, offline"),
        ("Ledger", content["ledger_id"], _CODE),
        ("Trust file", f"{content['trust_file']}, SHA-256 {content['trust_sha256']}", _CODE),
        ("Fingerprint", content["trust_fingerprint"]),
        ("Required signatures", content["quorum"]),
        ("Constraints", ", ".join(content["asked"]) or "none"),
    ]
    keys = "".join(_cells((k["role"], ""), (k["name"], _CODE), (k["id"], _CODE)) for k in content["trusted_keys"])
    listed = "".join(
        _cells((r.verdict, ' class="v ok"' if r.ok else ' class="v bad"'), (r.file, ""), (entry["sha256"], _CODE))
        for entry, r in zip(content["files"], reports, strict=True)
    )
    files = "\n".join(_file(entry, report) for entry, report in zip(content["files"], reports, strict=True))
    return f"""<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>{verdict(reports).partition(",")[0]}: verification report, {_shown(content["made"])}</title>
<style>{_STYLE}</style></head><body>
<main>
<div class="verdict {"ok" if ok else "bad"}" role="status"><h1>Verification report: {verdict(reports)}</h1>
{"".join(_failed(r) for r in reports)}</div>
{_table(head)}
{_columns(("Result", "File", "SHA-256"), listed, "Files")}
<p>This result depends on the trust file. Confirm its fingerprint with the operator or an auditor
over a separate channel.</p>
{files}
<h2>Trusted keys</h2>
{_columns(("Role", "Name", "Key"), keys)}
<h2>Checked by</h2>
<table class="sign"><tr><th scope="row">Name</th><td></td></tr><tr><th scope="row">Fingerprint confirmed with (person and channel)</th><td></td></tr><tr>
<th scope="row">Date and signature</th><td></td></tr></table>
<p>Anyone with these files and the trust file can reproduce this result. In the Creto repository,
docs/formats.md specifies the checks and sdk/python contains an independent verifier.</p>
</main>
</body></html>
"""
