"""The people who caused a request, besides its delegation chain (docs/formats.md, 9)."""

from __future__ import annotations

import json
from typing import Any

from .approval_request import Request
from .evidence import require

_PHRASES = {
    "suggestion": "suggested this action",
    "starter": "started the CI job",
    "agent": "created the agent",
    "delegation": "named the agent's owner",
    "token": "created the agent's API key",
    "binding": "let the workload use the agent",
}
_JOB_CLAIMS = {"user": "CI user", "repository": "repository", "run": "run"}


def check_causes(request: Request) -> list[dict[str, Any]]:
    """Step causes. It sets request.barred, and returns the causes for the summary."""
    listed = request.about("system.approval.causes")[:1]
    require(request.file.level7 == bool(listed), "the file misstates whether it has leaves of feature level 7")
    causes = []
    for entry in listed:
        entry.used = True
        for cause in entry.body.causes:
            shown: dict[str, Any] = {"role": cause.role, "index": str(cause.index), "barred": cause.barred}
            if cause.human:
                shown["person"] = request.people[cause.human]
            if cause.role == "starter":
                shown["job"] = _job_claims(request, cause.index)
            if cause.barred:
                request.barred.append(cause.human)
            causes.append(shown)
    return causes


def _job_claims(request: Request, index: int) -> dict[str, str]:
    """Return the claims of a CI job, which are empty once they are erased."""
    job = request.need(f"leaf {index}, which describes the CI job", [e for e in request.of("workload.job") if e.index == index])
    try:
        claims = json.loads(job.texts.get(job.body.claims, b"{}"))
        return {name: claims[name] + "" for name in _JOB_CLAIMS if name in claims}
    except (ValueError, LookupError, TypeError, RecursionError):
        return {}


def describe(cause: dict[str, Any], name: str) -> str:
    """Return a cause as a sentence. name is empty if the person was not identified."""
    job = ", ".join(f"{_JOB_CLAIMS[claim]} {json.dumps(value)}" for claim, value in cause.get("job", {}).items())
    job = f" ({job})" if job else ""
    if not name:
        return f"Starter not identified{job}: the CI job's starter may be able to approve this."
    effect = "cannot approve" if cause["barred"] else "is not barred from approving"
    return f"{name} {_PHRASES[cause['role']]}{job}, and {effect} the request."
