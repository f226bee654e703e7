"""Prints new test vectors in the format of messaging/ratchet/testdata/python.json.

The committed file fixes version 1 of the protocol. Do not replace it.
"""

import asyncio
import hashlib
import json
import os

import protocol
from peer import Peer, Reply, to_base64


async def vector(one_time: bool) -> Reply:
    alice, bob = Peer(), Peer()
    published = await bob.publish()
    opened: protocol.Map = {1: 11, 2: 1, 3: 1_800_000_000_000_000_000}
    if one_time:
        opened |= {4: 13, 5: hashlib.sha256(bob.prekeys).digest()}
    await alice.initiate(14, protocol.encode(opened), published["keys"], published["prekeys"])
    names = {2: ("ledger", 32), 3: ("tenant", 16), 6: ("agent", 16), 7: ("link", 32), 9: ("account", 16)}
    sender = {key: os.urandom(size) for key, (_, size) in names.items()}
    to = os.urandom(16)
    messages = []
    for content, content_type, reply_to in [(b"lost", "", 0), (b"hello", "text/plain", 7), (b"", "", 0)]:
        messages.append(await alice.send(protocol.encode(sender), to, content, content_type, reply_to))
    return {
        "initiator": protocol.public(alice.identity),
        "identity": bob.identity,
        "prekeys": [{"dh": p.secret, "kem": p.seed} for p in [bob.signed, *bob.one_time[:one_time]]],
        "event": {names[key][0]: value for key, value in sender.items()},
        "messages": messages[1:],
    }


print(json.dumps([asyncio.run(vector(one_time)) for one_time in (True, False)], default=to_base64, indent=1))
