"""A file or directory transfer into a sandbox, without network I/O."""

from __future__ import annotations

import base64
import logging
from collections.abc import Generator
from contextlib import closing

from . import errors
from ._command import CHUNK
from ._responses import JSON
from ._transport import Nodes, Steps

_log = logging.getLogger("creto")


class Upload:
    """Sends content in chunks. The last chunk completes the transfer."""

    def __init__(
        self, nodes: Nodes, url: str, fields: JSON, content: Generator[bytes]
    ) -> None:
        """`fields` identify the destination and the transfer in every request."""
        self._nodes, self._url, self._file, self._content = nodes, url, fields, content
        self._partial = False

    def send(self) -> Steps[None]:
        offset, pending = 0, bytearray()
        with closing(self._content):
            for data in self._content:
                pending += data
                while len(pending) > CHUNK:
                    self._partial = True
                    yield from self._send_chunk(offset, pending[:CHUNK], last=False)
                    del pending[:CHUNK]
                    offset += CHUNK
        yield from self._send_chunk(offset, pending, last=True)

    def _send_chunk(self, offset: int, data: bytearray, *, last: bool) -> Steps[JSON]:
        chunk = {"offset": str(offset), "data": base64.b64encode(data).decode(), "last": last}
        return self._nodes.call("POST", self._url, body={**self._file, **chunk})

    def abandon(self, failure: BaseException) -> Steps[None]:
        """Remove the temporary file, without hiding `failure`. It also expires by itself."""
        unreachable = isinstance(failure, errors.SandboxEndedError | errors.UnavailableError)
        if self._partial and not unreachable:
            try:
                yield from self._nodes.call("POST", self._url, body={**self._file, "cancel": True})
            except errors.CretoError as error:
                _log.debug("cannot cancel the upload: %s", error)
