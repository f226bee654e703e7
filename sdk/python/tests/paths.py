"""Where tests find what lies outside of this folder."""

from __future__ import annotations

import os
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
TESTDATA = HERE.parent / "testdata"


def missing(test: unittest.TestCase, what: str):
    """Skip with a reason, or fail under CRETO_REQUIRE_ALL."""
    if os.environ.get("CRETO_REQUIRE_ALL", "") not in ("", "0"):
        test.fail(what)
    test.skipTest(what)


def _above(*names: str) -> Path | None:
    for folder in HERE.parents:
        path = folder.joinpath(*names)
        if path.exists():
            return path
    return None


def vectors(test: unittest.TestCase, name: str) -> Path:
    """A file of the project's test/vectors."""
    path = _above("test", "vectors", name)
    if path is None:
        missing(test, f"no test/vectors/{name} above this folder")
    return path


def evidence_testdata(test: unittest.TestCase, name: str) -> Path:
    """A file of the project's evidence/testdata."""
    path = _above("evidence", "testdata", name)
    if path is None:
        missing(test, f"no evidence/testdata/{name} above this folder")
    return path


def conformance(test: unittest.TestCase, name: str) -> Path:
    """A file of the folder shared/conformance, or of $CRETO_CONFORMANCE."""
    folder = os.environ.get("CRETO_CONFORMANCE")
    path = Path(folder, name) if folder else _above("shared", "conformance", name)
    if path is None or not path.exists():
        test.skipTest(f"no shared/conformance/{name} beside the repository, and CRETO_CONFORMANCE does not name it")
    return path


def program() -> Path | None:
    """The program creto, if it is there: $CRETO_BINARY, or bin/creto of the repository."""
    named = os.environ.get("CRETO_BINARY")
    path = Path(named) if named else _above("bin", "creto")
    return path if path is not None and path.exists() else None


def binary(test: unittest.TestCase) -> Path:
    """The program creto."""
    path = program()
    if path is None:
        missing(test, "no program creto: build it with make, or name it with CRETO_BINARY")
    return path
