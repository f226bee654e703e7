"""The SDK's modules have no import cycle, even through function-level or type-only imports."""

from __future__ import annotations

import ast
import graphlib
import importlib.util
import unittest
from collections.abc import Iterator
from pathlib import Path

SDK = Path(__file__).resolve().parent.parent


def imports_of(module: str, sources: dict[str, str]) -> Iterator[str]:
    """Yield the modules that a module imports. A package's own module is `package.__init__`."""
    for node in ast.walk(ast.parse(sources[module])):
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            relative = "." * node.level + (node.module or "")
            base = importlib.util.resolve_name(relative, module.rpartition(".")[0])
            names = [f"{base}.{alias.name}" for alias in node.names]
        else:
            continue
        for name in names:
            # A name is a module, a package, or something that one of them defines.
            parent = name.rpartition(".")[0]
            candidates = (name, f"{name}.__init__", parent, f"{parent}.__init__")
            yield from [c for c in candidates if c in sources][:1]


def find_cycle(sources: dict[str, str]) -> list[str]:
    """Return modules of which each imports the next and the last is the first, or an empty list."""
    try:
        graphlib.TopologicalSorter({m: list(imports_of(m, sources)) for m in sources}).prepare()
    except graphlib.CycleError as error:
        return list(reversed(error.args[1]))
    return []


class ImportTest(unittest.TestCase):
    def test_sdk_has_no_cycle(self) -> None:
        sources = {
            ".".join(path.relative_to(SDK).with_suffix("").parts): path.read_text(encoding="utf-8")
            for package in ("creto", "creto_verify")
            for path in (SDK / package).rglob("*.py")
        }
        self.assertIn("creto.errors", sources)
        cycle = find_cycle(sources)
        self.assertFalse(cycle, "import cycle: " + " -> ".join(cycle))

    def test_finds_every_kind_of_import(self) -> None:
        for source in (
            "from .a import A",
            "from . import a",
            "from . import A",
            "import p.a",
            "import p",
            "from p.a import A",
            "def f():\n    from .a import A",
            "if TYPE_CHECKING:\n    from .a import A",
        ):
            with self.subTest(source):
                sources = {"p.__init__": "from .a import A", "p.a": "from . import b", "p.b": source}
                self.assertIn("p.b", find_cycle(sources))
