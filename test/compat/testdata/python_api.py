"""Print the incompatible changes between versions of Python packages.

Usage: python_api.py DOCS RELEASED CURRENT [RELEASED CURRENT ...]

DOCS is a text file; a submodule is public only if it has the dotted name. Each other argument is a
directory with top-level packages and modules, which are read but not imported.
The output is a JSON array with one list of changes for each pair.
"""

import json
import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import griffe


@cache
def load(root: Path, docs: str) -> griffe.ModulesCollection:
    loader = griffe.GriffeLoader(search_paths=[root], allow_inspection=False)
    for path in sorted(root.iterdir()):
        if path.suffix == ".py" or (path / "__init__.py").exists():
            package = loader.load(path.stem, try_relative_path=False)
            for module in package.members.values():
                if not module.is_alias and module.is_module:
                    module.public = bool(re.search(rf"\b{re.escape(module.path)}\b", docs))
    loader.resolve_aliases(implicit=True, external=False)
    return loader.modules_collection


def breaks(released: griffe.ModulesCollection, current: griffe.ModulesCollection) -> Iterator[str]:
    for name, old in released.members.items():
        if name not in current.members:
            yield f"{name}: Module was removed"
            continue
        new = current.members[name]
        for change in griffe.find_breaking_changes(old, new):
            if change.kind is griffe.BreakageKind.CLASS_REMOVED_BASE:
                continue  # griffe also reports a base that moved; other_breaks compares bases
            subject = change.old_value.name if isinstance(change.old_value, griffe.Parameter) else ""
            yield f"{change.obj.path}{f'({subject})' if subject else ''}: {change.kind.value}"
        yield from other_breaks(old, new)


def other_breaks(old: griffe.Object, new: griffe.Object) -> Iterator[str]:
    """Find the changes that griffe does not report."""
    for name, member in old.all_members.items():
        if not member.is_public or name not in new.all_members:
            continue
        path, counterpart = f"{old.path}.{name}", new.all_members[name]
        if member.runtime and not counterpart.runtime:
            yield f"{path}: Name exists only for type checkers"
        if member.is_exported and not counterpart.is_exported:
            yield f"{path}: Name was removed from __all__"
        before, after = resolve(member), resolve(counterpart)
        if before is None:
            continue
        if after is None:
            yield f"{path}: Imported name cannot be resolved"
        elif before.kind is not after.kind:  # griffe reports this under the name of an import's target
            yield f"{path}: Name is now a different kind of object"
        elif ("async" in before.labels) != ("async" in after.labels):
            yield f"{path}: Function changed between sync and async"
        elif isinstance(before, griffe.Class) and isinstance(after, griffe.Class):
            for base in sorted(ancestors(before) - ancestors(after)):
                yield f"{path}: Class no longer derives from {base}"
            yield from other_breaks(before, after)
        elif before.is_module and after.is_module and not member.is_alias:
            yield from other_breaks(before, after)


def resolve(member: griffe.Object | griffe.Alias) -> griffe.Object | None:
    """Return the definition of a name, or None if it is outside the loaded packages."""
    try:
        return member.final_target if isinstance(member, griffe.Alias) else member
    except (griffe.AliasResolutionError, griffe.CyclicAliasError):
        return None


def ancestors(cls: griffe.Class) -> set[str]:
    """Return the names of a class's public bases, without modules so that they can move."""
    paths = (
        base if isinstance(base, str) else base.canonical_path
        for c in (cls, *cls.mro())
        for base in c.bases
    )
    names = {path.rpartition(".")[2] for path in paths} - {"Generic"}  # type parameters imply it
    return {name for name in names if not name.startswith("_")}


def main(docs_file: str, *roots: str) -> None:
    docs = Path(docs_file).read_text(encoding="utf-8")
    versions = [load(Path(root).resolve(), docs) for root in roots]
    pairs = zip(versions[::2], versions[1::2], strict=True)
    json.dump([sorted(set(breaks(old, new))) for old, new in pairs], sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
