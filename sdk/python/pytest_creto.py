"""pytest fixtures for Creto.

pytest loads this module in every run, so it is outside the `creto` package and imports the client
only when a test asks for a cluster.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from creto.testing import DevCluster


@pytest.fixture(scope="session")
def creto_dev_args() -> list[str]:
    """Extra arguments for `creto dev`. Override this fixture to pass --prices or --upstream."""
    return []


@pytest.fixture(scope="session")
def creto_cluster(creto_dev_args: list[str]) -> Iterator[DevCluster]:
    """A running `creto dev`, shared by the session. Call `create_agent` in each test."""
    from creto.testing import DevCluster

    with DevCluster(creto_dev_args) as cluster:
        yield cluster
