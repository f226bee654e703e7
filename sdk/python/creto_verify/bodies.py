"""The CBOR maps in evidence files (docs/formats.md, 8 and 11), and a strict reader for them.

A layout lists fields as `KEY name:type`, with `?` after the key if the field is omitted when zero.
A type is a scalar, an enum, another layout, `[type]` for an array, or `{type}` for a map with text keys.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import cache
from types import SimpleNamespace
from typing import Any

from . import cbor
from .errors import DecodeError, NewerFormatError

Record = SimpleNamespace

_SETTLEMENT = """1 call:uint 2? quantities:{uint} 3? dimensions:{text} 4? cost:uint 5? request_id:text
    6? request:digest 7? response:digest 8? unresolved:bool 9? reason:text 10? counts:any
    11? hold_cost:uint 12? hold_bounds:{uint} 13? output_limit:uint 14? reserved:int
    15? tool_calls:[digest] 16? conversation:digest 17? items:[item] 18? reported:{uint}
    19? sent:int 20? unused:bool"""
_RESOLUTION = "1 request:uint 2 action_digest:digest 3 state:state 4? chain:text 5? step:uint 6 time:int"
_TEXT = "1 request:uint 2 text:digest 20? actor:actor"
_RESULT = "1 request:uint 2 counted:bool 3 state:state"

LAYOUTS = {
    "call file": """1 reservation:bytes 2? settlement:bytes 3? resolution:bytes 4 book:bytes
        5? names:[name] 6? holds:[bytes] 7? families:bool 8? one_person:bool""",
    "name": "1 id:id 2 name:text",
    "inference.reserve": """1 deployment:text 2 revision:any 3? provider:text 4 model:text
        5? region:text 6? local:bool 7 data_class:data_class 8 book:digest 9 currency:text 10? max_cost:uint
        11? bounds:{uint} 12? estimated:bool 13 timeout:int 14 replica:any 15? estimate_reason:text
        16? session:text 17? subagent:text 18? spare:uint 19? hosted_tools:[text]""",
    "inference.settle": _SETTLEMENT,
    "system.inference.resolved": _SETTLEMENT,
    "item": "1 quantities:{uint} 2 dimensions:{text} 3? cost:uint",
    "approval file": """1 request:uint 2 chains:[asked] 3? rules:[text] 4 entries:[entry]
        5? proposal:bytes 6? owner:id 7? any_member:bool 8? provider_data:bool 9? level7:bool""",
    "asked": "1 name:text 2 steps:[[id]]",
    "entry": "1 proof:bytes 2? payload:bytes 3? detail:bytes 4? addenda:[addendum] 5? masked_arguments:bytes 6? masked_reason:bytes",
    "addendum": "1 salt:id 2 data:bytes",
    "identity.register": "1 id:id 2 type:identity_type 3 suite:uint 4 key:bytes 5 possession:bytes",
    "identity.join": "1 human:id 2 other:id 3? different:bool",
    "identity.erase": "1 index:uint",
    "access.person": "1 human:id 2 subject:digest 3? group:text 4? groups:[text] 5? matches:[id] 6? approves:id",
    "access.agent": "1 human:id 2 id:id 3 account:id",
    "delegation.subagent": "1 binding:text 2 id:id 3 link:bytes 4? token:digest",
    "access.scim_user": """1 human:id 2 user:digest 3? external:digest 4? active:bool
        5? registers:bool 6? deleted:bool 7? size:uint""",
    "access.scim_member": """1 human:id 2 scim_group:any 3? member:bool 4? subject:digest
        5? group:text 6? groups:[text] 7? size:uint""",
    "admin.erase.subject": "1 subject:id",
    "system.erased.leaves": "1 act:uint 2 indices:[uint]",
    "admin.erase.tenant": "1 tenant:id",
    "admin.retention.set": "1 classes:[retention]",
    "retention": "1 kind:uint 2 days:uint",
    "policy.publish": "1 hard:text 2 soft:text 3? chains:bytes 4? totals:bytes",
    "chain": """1 name:text 2 steps:[step] 4? hold:int 5? assurance:assurance 6? channels:[text]
        7? break_glass:[id] 8? max_standing:int""",
    "step": "1 humans:[id] 2 approve:uint 3 deny:uint 4 timeout:int 5? groups:[text] 6? remind:int",
    "team.set": "1 account:id 2 supervision:supervision 3? groups:[text] 4? humans:[id] 5? own_login:bool",
    "approval.request": """1 action:action 2 shown:digest 3? reason:digest 4? reservations:any
        5? ttl:int 6? key:digest 7? memory:digest 8? checkpoint:digest 9? supersedes:uint
        10? execution:digest 11? tool_call:digest 12? conversation:digest""",
    "action": "1 operation:text 2 resource:text 3 parameters:bytes 4 agent:id 5 run:text 6? arguments:digest",
    "budget.request": "1 human:id 2? login:bool 3 increase:increase 4? reason:digest 5? admins:[id]",
    "increase": "1 account:id 2 meter:text 3 period:text 4 by:int 5 until:int",
    "approval.vote": "1 request:uint 2 choice:vote 3 action_digest:digest 4 request_digest:digest 5? reason:digest",
    "approval.decide": """1 ballots:[ballot] 2 choice:choice 3? reason:digest 4? parameters:bytes
        5? atomic:bool 6? arguments:digest 20? actor:actor""",
    "ballot": "1 request:uint 2 action_digest:digest 3 request_digest:digest 4? revision:digest",
    "approval.withdraw": "1 request:uint",
    "approval.cancel": "1 request:uint",
    "approval.comment": _TEXT,
    "approval.review": _TEXT,
    "approval.standing": """1 agent:id 2 operation:text 3 resource:text 4? required:bytes
        5? limits:bytes 6 uses:uint 7 duration:int 8? always:bool 9? command:text 20? actor:actor""",
    "approval.claim": "1 request:uint 2 action_digest:digest 3? tool_call:digest 4? conversation:digest 5? prompted:bool",
    "approval.report": "1 request:uint 2 token:bytes 3 result:outcome 4? digest:digest",
    "system.approval.granted": """1 request:uint 2 action_digest:digest 3 agent:id 4 key:digest
        5 link:digest 6 epoch:uint 7 policy:digest 8 not_before:int 9 not_after:int 10 uses:uint
        11 request_digest:digest 12 votes:[uint] 13? break_glass:bool""",
    **{f"system.approval.{name}": _RESOLUTION for name in ("denied", "escalated", "expired", "lapsed", "unknown", "closed")},
    "system.approval.causes": "1 request:uint 2 causes:[cause]",
    "cause": "1 role:role 2? human:id 3 index:uint 4? barred:bool",
    "workload.job": "1 name:text 2 agent:id 3 token:digest 4 claims:digest 5? starters:[id]",
    "approver.set": "1 human:id 2? groups:[text] 3? contact:digest 4? slack:digest",
    "approver.invite": "1 human:id 2 secret:digest 3 duration:int",
    "approver.enroll": "1 human:id 2? invitation:bytes 3? passkey:passkey 4? subject:digest 20? actor:actor",
    "approver.session": "1 human:id 2 token:digest 3 duration:int 4 method:text 5? groups:[text] 6? challenge:any",
    "approver.away": "1 human:id 2? until:int 3? substitute:id 20? actor:actor",
    "actor": """1 human:id 2 assurance:assurance 3? channel:text 4? previous:uint 5? not_after:int
        6? nonce:bytes 7? assertion:assertion""",
    "assertion": "1 credential:bytes 2 authenticator_data:bytes 3 client_data:bytes 4 signature:bytes",
    "passkey": "1 credential:bytes 2 algorithm:algorithm 3 key:bytes 4 origin:text",
    "outbox.sent": "1 channel:text 2 take:uint 3 results:[delivery] 4? connection:any",
    "delivery": """1 message:bytes 2? request:uint 3? provider_id:text 4? skipped:bool 5? error:text
        6? permanent:bool 7? retry:int 8? reached:any 9? limited:bool 10? next:bool 11? disable:bool""",
    "system.pruned": "1 kind:uint 2 begin:uint 3 end:uint 4 leaves:uint 5 open:uint 6 cutoff:int 7 retention:uint",
    "system.tenant.restored": """1 how:uint 2 cutoff:int 3 committed:int 4 created:int
        5 statement:digest 6 index:uint 7 resumed:int 8? stopped:bool""",
    "approval.request detail": "1 request:uint 2 code:text 3 deadline:int 4 digest:digest 5 end:int 6? claim:claimed",
    "claimed": "1 token:bytes 2 start_by:int 3 leases:[uint] 4 report_by:int",
    "approval.vote detail": _RESULT,
    "approval.withdraw detail": _RESULT,
    "approval.report detail": _RESULT,
    "approval.cancel detail": "1 request:uint 2 state:state",
    "approval.decide detail": "1 results:[result]",
    "result": "1? counted:bool 2? state:state 3? refused:text",
}
LAYOUTS["budget.request detail"] = LAYOUTS["approval.request detail"]
LAYOUTS["approval.claim detail"] = LAYOUTS["claimed"]

ENUMS: dict[str, Sequence[Any]] = {
    "algorithm": (-257, -8, -7),
    "assurance": range(7),
    "choice": range(1, 8),
    "data_class": range(1, 5),
    "identity_type": range(1, 7),
    "outcome": (1, 2),
    "role": ("suggestion", "starter", "agent", "delegation", "token", "binding"),
    "state": range(12),
    "supervision": ("off", "record", "enforce"),
    "vote": range(1, 4),
}
_SCALARS: dict[str, type] = {"uint": int, "int": int, "bool": bool, "text": str, "bytes": bytes, "id": bytes, "digest": bytes}
_SCALARS |= {name: type(values[0]) for name, values in ENUMS.items()}
_SIZES = {"id": 16, "digest": 32}


@cache
def _fields(layout: str) -> list[tuple[int, bool, str, str]]:
    return [(int(key), bool(opt), name, kind) for key, opt, name, kind in re.findall(r"(\d+)(\??) (\w+):(\S+)", layout)]


def _zero(kind: str) -> Any:
    """Return the value of an omitted field. It is false for every type."""
    return _SCALARS[kind]() if kind in _SCALARS else {"[": [], "{": {}}.get(kind[0])


def read(value: Any, kind: str, what: str = "", layouts: Mapping[str, str] = LAYOUTS) -> Any:
    """Check a decoded value against a type, and turn its maps into records. Raises DecodeError."""
    what = what or kind
    if kind in layouts and isinstance(value, dict):
        record, rest = Record(), dict(value)
        for key, optional, name, inner in _fields(layouts[kind]):
            field = f"{what}: field {key}"
            if key not in rest and not optional:
                raise DecodeError(f"{field} is missing")
            item = read(rest.pop(key), inner, field, layouts) if key in value else _zero(inner)
            if optional and key in value and not (any(item) if inner in _SIZES else item):
                raise DecodeError(f"{field} is present although zero")
            setattr(record, name, item)
        if rest:
            raise NewerFormatError(f"{what}: field {next(iter(rest))!r} is not known")
        return record
    if kind[0] == "[" and isinstance(value, list):
        return [read(item, kind[1:-1], what, layouts) for item in value]
    if kind[0] == "{" and isinstance(value, dict):
        return {read(key, "text", what): read(item, kind[1:-1], what, layouts) for key, item in value.items()}
    fits = kind == "any" or type(value) is _SCALARS.get(kind)
    if not fits or (kind == "uint" and value < 0) or (kind in _SIZES and len(value) != _SIZES[kind]):
        raise DecodeError(f"{what} is not of type {kind}")
    if kind in ENUMS and value not in ENUMS[kind]:
        raise NewerFormatError(f"{what} has the unknown value {value!r:.40}")
    return value


def decode(data: bytes, kind: str) -> Any:
    """Decode CBOR and read it as a type. Raises DecodeError."""
    return read(cbor.decode(data), kind)
