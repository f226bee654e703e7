"""What the caller requires of a file (docs/formats.md, 9, the asked step)."""

from __future__ import annotations

from dataclasses import dataclass

from .errors import EXIT_INCLUSION, NOT_ASKED, StepError
from .text import id_text


@dataclass(frozen=True)
class Asked:
    """What the caller demands; None demands nothing.

    tenant: 16 bytes; begin, end, max_age and now in nanoseconds; entry: the bytes that a bare tlog-proof is about;
    audits: the bytes of audit files that a completeness file is held against;
    request, response: SHA-256(salt ‖ body) of a model call's bodies.
    """

    tenant: bytes | None = None
    index: int | None = None
    begin: int | None = None
    end: int | None = None
    max_age: int | None = None
    entry: bytes | None = None
    audits: tuple[bytes, ...] = ()
    now: int = 0
    request: bytes | None = None
    response: bytes | None = None

    def check_tenant(self, tenant: bytes) -> None:
        if self.tenant is not None and self.tenant != tenant:
            raise self._other(f"the proof is about tenant {id_text(tenant)}, not {id_text(self.tenant)}")

    def check_index(self, index: int) -> None:
        if self.index is not None and self.index != index:
            raise self._other(f"the proof is about index {index}, not {self.index}")

    def check_period(self, begin: int, end: int) -> None:
        if self.begin is not None and self.begin != begin:
            raise self._other("the file begins at another time")
        if self.end is not None and self.end != end:
            raise self._other("the file ends at another time")

    def check_origin(self, origin: str) -> None:
        if self.tenant is not None and not origin.endswith(f"/t/{id_text(self.tenant)}" if any(self.tenant) else "/system"):
            raise self._other(f"the file is about {origin}, not tenant {id_text(self.tenant)}")

    def no_tenant(self) -> None:
        if self.tenant is not None:
            raise self._other("the file is not about one tenant")

    def no_index(self) -> None:
        if self.index is not None:
            raise self._other("the file does not cover a single leaf; use an event proof")

    def no_period(self) -> None:
        if self.begin is not None or self.end is not None:
            raise self._other("the file does not cover a period; use a completeness file")

    @staticmethod
    def _other(detail: str) -> StepError:
        return StepError("asked", EXIT_INCLUSION, NOT_ASKED, detail)
