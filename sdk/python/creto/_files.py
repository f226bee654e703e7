"""The file operations of a sandbox, without network I/O."""

from __future__ import annotations

import base64
import io
import tempfile
import uuid
from collections.abc import Callable, Generator
from pathlib import Path

from . import _archive, errors
from . import _values as values
from ._command import CHUNK
from ._config import StrPath
from ._responses import JSON
from ._transport import Nodes, Steps
from ._upload import Upload
from .models import FileInfo


class Files:
    def __init__(self, nodes: Nodes, sandbox: str) -> None:
        self._nodes, self._path = nodes, sandbox

    def read_file(self, path: str, *, max_bytes: int = 64 << 20) -> Steps[bytes]:
        """Return a file's content. Relative paths start in the sandbox's working directory."""
        content = io.BytesIO()
        yield from self._read("file", _named(path), content.write, max_bytes)
        return content.getvalue()

    def write_file(self, path: str, data: str | bytes, *, mode: int | None = None) -> Upload:
        """Create or replace a file, and create its parent directories. Text is UTF-8.

        The file is replaced only when all data has arrived. Without `mode`, an existing file keeps
        its permission bits and a new one gets 0o644.
        """
        content = values.data("data", data)
        chunks = (content[i : i + CHUNK] for i in range(0, len(content), CHUNK))
        return self._write(path, chunks, mode)

    def upload(self, local: StrPath, path: str) -> Upload:
        """Copy a local file or directory, with its permission bits.

        Only a complete copy replaces a file. A directory's content is merged into `path`, with its
        empty directories and symbolic links.
        """
        source = Path(local)
        if source.is_dir():
            fields = {**_named(path), "transfer_id": uuid.uuid4().hex}
            return Upload(self._nodes, f"{self._path}/archive", fields, _archive.pack(source))
        return self._write(path, _file_chunks(source), source.stat().st_mode & 0o777)

    def download(
        self, path: str, local: StrPath, *, max_bytes: int = 1 << 30, external_links: bool = False
    ) -> Steps[None]:
        """Copy a file or directory from the sandbox. `local` changes only once all has arrived.

        A directory's content is merged into `local`, and nothing is written outside it.

        Args:
            max_bytes: The largest size of the file, or of the directory as a tar archive.
            external_links: Also create symbolic links that may point outside the directory. By
                default, everything else is copied and a SandboxError names these links.
        """
        target = Path(local).resolve()
        if not (yield from self._is_directory(path)):
            yield from self._download_file(path, target, max_bytes)
            return
        if target.exists() and not target.is_dir():
            raise errors.InvalidRequestError(f"{path} is a directory, but {local} is not")
        with tempfile.TemporaryFile() as archive:
            params = {**_named(path), "transfer_id": uuid.uuid4().hex}
            yield from self._read("archive", params, archive.write, max_bytes)
            for _ in _archive.unpack(archive, target, external_links):
                yield 0.0  # lets other tasks run

    def list_files(self, path: str = "") -> Steps[list[FileInfo]]:
        """List a directory of up to 10,000 entries. Default: the sandbox's working directory."""
        params = {"path": values.text("path", path, 0, 4096)}
        answer = yield from self._nodes.call("GET", f"{self._path}/files", params=params)
        return [_file_info(file) for file in answer["files"]]

    def stat(self, path: str) -> Steps[FileInfo]:
        """Describe a file. A symbolic link is not followed."""
        answer = yield from self._nodes.call("GET", f"{self._path}/file/stat", params=_named(path))
        return _file_info(answer["file"])

    def exists(self, path: str) -> Steps[bool]:
        """Report whether a file, directory or symbolic link exists."""
        try:
            yield from self.stat(path)
        except errors.NotFoundError as error:
            if error.kind != "no_file":
                raise
            return False
        return True

    def make_dir(self, path: str) -> Steps[None]:
        """Create a directory and its parents, unless it exists."""
        yield from self._nodes.call("POST", f"{self._path}/directory", body=_named(path))

    def rename(self, path: str, new_path: str) -> Steps[None]:
        """Move a file or directory. It creates the parents of `new_path`, and replaces a file."""
        body = {**_named(path), **_named(new_path, "new_path"), "request_id": uuid.uuid4().hex}
        yield from self._nodes.call("POST", f"{self._path}/file/rename", body=body)

    def remove(self, path: str, *, recursive: bool = False) -> Steps[None]:
        """Remove a file if it exists. A directory with content needs `recursive`."""
        body = {**_named(path), "recursive": recursive}
        yield from self._nodes.call("POST", f"{self._path}/file/remove", body=body)

    def _is_directory(self, path: str) -> Steps[bool]:
        try:
            file = yield from self.stat(path)
            if file.type == "symlink":
                yield from self.list_files(path)
        except errors.CretoError as error:
            if error.status is None:
                raise
            return False  # reading the file reports the cause
        return file.type in ("directory", "symlink")

    def _download_file(self, path: str, target: Path, max_bytes: int) -> Steps[None]:
        if target.exists() and not target.is_file():
            raise errors.InvalidRequestError(
                f"{target} is not a regular file, and the sandbox has no directory {path}"
            )
        partial = target.with_name(f".creto-{uuid.uuid4().hex}")
        try:
            with partial.open("xb") as file:
                if target.exists():
                    partial.chmod(target.stat().st_mode & 0o777)
                yield from self._read("file", _named(path), file.write, max_bytes)
            partial.replace(target)
        finally:
            partial.unlink(missing_ok=True)

    def _write(self, path: str, content: Generator[bytes], mode: int | None) -> Upload:
        fields = {**_named(path), "upload_id": uuid.uuid4().hex}
        if mode is not None:
            fields["mode"] = values.integer("mode", mode, 1, 0o777)
        return Upload(self._nodes, f"{self._path}/file", fields, content)

    def _read(
        self, route: str, params: JSON, write: Callable[[bytes], object], max_bytes: int
    ) -> Steps[None]:
        values.quantity("max_bytes", max_bytes)
        url, offset = f"{self._path}/{route}", 0
        while True:
            answer = yield from self._nodes.call("GET", url, params={**params, "offset": offset})
            data = base64.b64decode(answer["data"])
            offset += len(data)
            if offset > max_bytes:
                error = errors.SandboxError(f"{params['path']} is larger than {max_bytes} bytes")
                error.kind, error.hint = "file_too_large", "raise max_bytes"
                raise error
            write(data)
            if answer["eof"] or not data:
                return


def _named(path: str, field: str = "path") -> JSON:
    return {field: values.text(field, path, 1, 4096)}


def _file_chunks(path: Path) -> Generator[bytes]:
    with path.open("rb") as file:
        while data := file.read(CHUNK):
            yield data


def _file_info(file: JSON) -> FileInfo:
    return FileInfo(file["name"], file["type"], int(file["size"]), file["mode"])
