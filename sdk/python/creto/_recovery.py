"""The operations with which a process finishes the approval requests of another, without I/O."""

from __future__ import annotations

import re
import uuid
from collections.abc import Collection
from datetime import datetime
from typing import Literal

from . import _parameters, errors
from . import _values as values
from ._approvals import Approvals, is_lookup_miss
from ._responses import JSON
from ._transport import Steps
from .approval import Approval

_HOLDER = re.compile(r"request (\d+) has this idempotency key")


class Recovery(Approvals):
    def find_approval(
        self, operation: str, idempotency_key: str, *, resource: str
    ) -> Steps[Approval | None]:
        """Return the request that keeps other parameters from using a key, or None.

        That is a request which is open, may have run, or was edited or voided. A denied, expired or
        cancelled one leaves its key free. This writes nothing, and finds no request with a `run`.
        """
        self._check_can_request()
        key = values.text("idempotency_key", idempotency_key, 1, 512)
        action = {
            "operation": values.text("operation", operation, 1, 64),
            "resource": values.text("resource", resource, 1, 128),
            "parameters": _parameters.dumps({"lookup": uuid.uuid4().hex}),
        }
        body = {"action": action, "idempotency_key": key, "new_idempotency_key": key}
        try:  # a node refuses this in any case; see is_lookup_miss
            yield from self._post(
                {**body, "exclusive": True, "reserve": [{"meter": "lookup", "amount": "0"}]}
            )
        except errors.CretoError as error:
            if isinstance(error, errors.InvalidRequestError) and is_lookup_miss(error):
                return None
            if not (holder := _HOLDER.search(str(error))):
                raise
            return (yield from self._read(int(holder[1])))
        raise errors.CretoError("the node accepted the lookup of an idempotency key as a request")

    def list_approvals(
        self,
        *,
        states: Collection[str] = (),
        resource_prefix: str = "",
        since: datetime | None = None,
        allowed: bool = False,
    ) -> Steps[list[Approval]]:
        """Return this agent's requests that needed approval, newest first.

        Args:
            states: Only those in these states. An edited request is "denied", and a void one
                "expired" or "lapsed".
            resource_prefix: Only those whose resource starts with this.
            since: Only those made at or after this time.
            allowed: Also return recorded actions that needed no approval. The node then reads
                those of all agents, so this requires `since`.
        """
        if isinstance(states, str):
            raise errors.InvalidRequestError("states must be a list of strings")
        if allowed and since is None:
            raise errors.InvalidRequestError("allowed requires since")
        start = values.to_ns("since", since)
        params: JSON = {"page_size": 1000, "include_allowed": allowed}
        found: list[Approval] = []
        while True:
            page = yield from self._nodes.call("GET", f"{self._tenant}/approvals", params=params)
            for request in page["approvals"]:
                if int(request["created_ns"]) < start:
                    return found
                in_state = not states or request["state"] in states
                if in_state and request["resource"].startswith(resource_prefix):
                    found.append((yield from self._read(int(request["request_id"]))))
            if not page["next_cursor"]:
                return found
            params = {**params, "cursor": page["next_cursor"]}

    def report_approval(
        self, approval: Approval | int, result: Literal["executed", "failed"]
    ) -> Steps[None]:
        """Report how a claimed action ended, whichever process claimed it. It is safe to repeat.

        Use this instead of the claim's `with` block if an error can leave the result unknown.
        A report after 16 minutes is recorded, but the outcome stays "unknown".
        """
        self._check_can_request()
        current = yield from self._read(approval)
        if not current._fencing_token:
            raise errors.ConflictError(f"approval request {current.id} is not claimed")
        body = {"fencing_token": current._fencing_token, "result": result}
        yield from self._nodes.call("POST", self._path(current, "report"), body=body)
