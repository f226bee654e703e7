"""Converts between local directories and tar archives. An archive from a sandbox is untrusted."""

from __future__ import annotations

import logging
import os
import re
import shutil
import stat
import tarfile
import uuid
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import IO

from . import errors

_log = logging.getLogger("creto")

_MAX_ENTRIES = 1_000_000
_END = bytes(2 * tarfile.BLOCKSIZE)
# Windows reads these names as another path, a stream or a device.
_WINDOWS_SPECIAL = re.compile(r"[\\:]|[. ]$|^(con(in\$|out\$)?|prn|aux|nul|com\d|lpt\d) *(\.|$)", re.I)


def pack(root: Path) -> Generator[bytes]:
    """Yield an archive of a directory's content. Links are copied, not followed."""
    pending = sorted(root.iterdir(), reverse=True)
    while pending:
        path = pending.pop()
        status = path.lstat()
        entry = tarfile.TarInfo(path.relative_to(root).as_posix())
        entry.mode, entry.mtime = status.st_mode & 0o777, int(status.st_mtime)
        if stat.S_ISDIR(status.st_mode):
            entry.type = tarfile.DIRTYPE
            pending += sorted(path.iterdir(), reverse=True)
        elif stat.S_ISLNK(status.st_mode):
            entry.type, entry.linkname = tarfile.SYMTYPE, os.readlink(path).replace(os.sep, "/")
        elif stat.S_ISREG(status.st_mode):
            entry.size = status.st_size
        else:
            _log.warning("skipped %s: it is a socket, pipe or device", path)
            continue
        yield entry.tobuf(tarfile.PAX_FORMAT)
        if entry.isreg():
            yield from _content(path, entry.size)
    yield _END


def _content(path: Path, size: int) -> Iterator[bytes]:
    left = size
    with path.open("rb") as file:
        while data := file.read(min(left, 1 << 18)):
            left -= len(data)
            yield data
    if left:
        raise _error("file_error", f"{path} was truncated during the upload")
    yield bytes(-size % tarfile.BLOCKSIZE)


def unpack(source: IO[bytes], root: Path, external_links: bool) -> Iterator[None]:
    """Merge an archive into a directory, and yield after each entry."""
    root.mkdir(parents=True, exist_ok=True)
    restricted: list[tuple[Path, int]] = []
    skipped: list[str] = []
    for entry, content in _entries(source):
        path = _destination(root, entry.name)
        if entry.isfifo():
            _log.warning("skipped %r: it is a socket, pipe or device", entry.name)
        elif entry.issym() and not external_links and _is_external(entry):
            skipped.append(entry.name)
        elif os.path.lexists(path) and _is_directory(path) != entry.isdir():
            raise _error("file_error", f"cannot replace {str(path)!r}: only one side is a directory")
        elif not entry.isdir():
            _replace(path, entry, content)
        elif not path.exists():
            path.mkdir(entry.mode & 0o777 | 0o700)
            if entry.mode & 0o700 != 0o700:
                restricted.append((path, entry.mode))
        yield
    for path, mode in reversed(restricted):
        path.chmod(path.stat().st_mode & mode & 0o777)
    if skipped:
        names = ", ".join(map(repr, skipped[:10])) + (", ..." if skipped[10:] else "")
        error = _error("external_link", f"copied all but the links that may leave {root}: {names}")
        error.hint = "pass external_links=True to create them"
        raise error


def _entries(source: IO[bytes]) -> Iterator[tuple[tarfile.TarInfo, IO[bytes] | None]]:
    """Yield each entry, with the content if it is a file."""
    size = source.seek(0, os.SEEK_END)
    source.seek(0)
    try:
        with tarfile.open(fileobj=source, mode="r:") as archive:
            for count, entry in enumerate(archive):
                if count == _MAX_ENTRIES:
                    raise _error("file_too_large", f"the directory has over {count} entries")
                known = entry.isreg() or entry.isdir() or entry.issym() or entry.isfifo()
                if not known or entry.issparse() or "\0" in entry.linkname:
                    raise ValueError(f"{entry.name!r} has an unsupported type")
                if not (0 <= entry.size <= size - entry.offset_data and abs(entry.mtime) < 2**62):
                    raise ValueError(f"{entry.name!r} has an invalid size or time")
                yield entry, archive.extractfile(entry) if entry.isreg() else None
            source.seek(archive.offset)
            if source.read(len(_END)) != _END:  # tarfile stops silently at a damaged header
                raise ValueError("it is incomplete")
    except (tarfile.TarError, ValueError, OverflowError, RecursionError, MemoryError) as error:
        raise _error("file_error", f"the sandbox sent an invalid archive: {error}") from None


def _destination(root: Path, name: str) -> Path:
    path = root
    for part in name.split("/"):
        if not _is_plain(part) or not _is_directory(path):
            raise _error("file_error", f"the sandbox sent the unsafe file name {name!r}")
        path /= part
    return path


def _is_plain(part: str) -> bool:
    if os.name == "nt" and _WINDOWS_SPECIAL.search(part):
        return False
    return part not in ("", ".", "..") and "\0" not in part


def _is_directory(path: Path) -> bool:
    """Report whether `path` is a directory, and neither a link nor a Windows junction."""
    if os.name == "nt":
        return path.is_dir() and path.resolve() == path
    return not path.is_symlink() and path.is_dir()


def _is_external(link: tarfile.TarInfo) -> bool:
    """A target such as "a/.." counts as external, because "a" can be another link."""
    parts = [part for part in link.linkname.split("/") if part not in ("", ".")]
    up = parts.count("..")
    if link.linkname.startswith("/") or up > link.name.count("/"):
        return True
    return not all(map(_is_plain, parts[up:]))


def _replace(path: Path, entry: tarfile.TarInfo, content: IO[bytes] | None) -> None:
    """Renaming replaces an existing link instead of writing through it."""
    partial = path.with_name(f".creto-{uuid.uuid4().hex}")
    try:
        if content is None:
            os.symlink(entry.linkname, partial)
        else:
            mode = entry.mode & 0o777
            with open(partial, "xb", opener=lambda name, flags: os.open(name, flags, mode)) as file:
                shutil.copyfileobj(content, file)
            os.utime(partial, (entry.mtime, entry.mtime))
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)


def _error(kind: str, message: str) -> errors.SandboxError:
    error = errors.SandboxError(message)
    error.kind = kind
    return error
