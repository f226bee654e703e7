"""Run scim2-tester against a SCIM base URL. The token is in SCIM_TOKEN."""

import collections
import os
import sys

from httpx2 import Client
from scim2_client.engines.httpx2 import SyncSCIMClient
from scim2_tester import check_server

headers = {"Authorization": "Bearer " + os.environ["SCIM_TOKEN"]}
http = Client(base_url=sys.argv[1], headers=headers, timeout=60, trust_env=False)
counts = collections.Counter()
for result in check_server(SyncSCIMClient(http), seed=1):
    counts[result.status.name] += 1
    if result.status.name != "SUCCESS":
        print(result.status.name, result.resource_type, result.title, result.reason)
print(dict(counts))
sys.exit(set(counts) - {"SKIPPED"} != {"SUCCESS"})
