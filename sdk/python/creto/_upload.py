"""A file transfer into a sandbox, without network I/O."""

from __future__ import annotations

import base64
import logging
import uuid
from collections.abc import Callable
from typing import BinaryIO

from . import _values as values
from . import errors
from ._command import CHUNK
from ._transport import Nodes, Steps

_log = logging.getLogger("creto")


class Upload:
    """Fills a temporary file in the sandbox, which replaces `path` with the last chunk."""

    def __init__(
        self, nodes: Nodes, sandbox: str, path: str, open_source: Callable[[], tuple[BinaryIO, int]]
    ) -> None:
        """`open_source` returns the content and its permission bits."""
        self._nodes, self._url, self._open_source = nodes, f"{sandbox}/file", open_source
        self._file = {"path": values.text("path", path, 1, 4096), "upload_id": uuid.uuid4().hex}
        self._partial = False

    def send(self) -> Steps[None]:
        source, mode = self._open_source()
        with source:
            file = {**self._file, "mode": values.integer("mode", mode, 1, 0o777)}
            offset, last = 0, False
            while not last:
                data = source.read(CHUNK)
                last = len(data) < CHUNK
                self._partial |= not last
                chunk = {"offset": str(offset), "data": base64.b64encode(data).decode()}
                yield from self._nodes.call("POST", self._url, body={**file, **chunk, "last": last})
                offset += len(data)

    def abandon(self, failure: BaseException) -> Steps[None]:
        """Remove the temporary file, without hiding `failure`. It also expires by itself."""
        if self._partial and not isinstance(failure, errors.SandboxError | errors.UnavailableError):
            try:
                yield from self._nodes.call("POST", self._url, body={**self._file, "cancel": True})
            except errors.CretoError as error:
                _log.debug("cannot cancel the upload: %s", error)
