"""The exceptions that `approval` needs. They are separate because `errors` imports `approval`."""

from __future__ import annotations


class CretoError(Exception):
    """Base class of the client's exceptions."""

    kind: str = ""
    """The server's name for the cause, such as "quota_exhausted" or "revoked"."""
    hint: str = ""
    """The server's suggested fix."""
    status: int | None = None
    """The HTTP status, if the response had an error status."""
    idempotency_key: str | None = None
    """The key of the failed write."""

    def __str__(self) -> str:
        return f"{super().__str__()} ({self.hint})" if self.hint else super().__str__()


class InvalidRequestError(CretoError, ValueError):
    """An argument is invalid. Nothing was recorded."""


# Tracebacks and pickles name the public module, which exports both.
CretoError.__module__ = InvalidRequestError.__module__ = "creto.errors"
