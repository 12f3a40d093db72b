"""Keeps a connection that a fault has broken from failing Django's clean-up, which would leave the test's rows."""

from __future__ import annotations

import sys
from typing import Any

from .deployment import END_SECONDS, Deployment

__tracebackhide__ = True


def _open_connections() -> list[Any]:
    django_db = sys.modules.get("django.db")
    if not django_db or not sys.modules["django.conf"].settings.configured:
        return []
    return [connection for connection in django_db.connections.all() if connection.connection is not None]


def close_broken() -> None:
    """Django does this after each request, but not in tests."""
    for connection in _open_connections():
        if not connection.in_atomic_block and not connection.is_usable():
            connection.close()


def reveal_transactions() -> None:
    """A driver sends BEGIN only with the first statement, so Stormglass would take it for a part of the block."""
    for connection in _open_connections():
        if connection.in_atomic_block:
            connection.is_usable()


def protect_test_case(instance: object, deployment: Deployment) -> None:
    """Django's test classes empty the tables within the test's call, before any hook of pytest."""

    def recover() -> None:
        if not deployment.is_disturbed:
            return
        try:
            deployment.link.send("heal", aborted=True).wait(END_SECONDS)
            deployment.link.send("recover").wait(END_SECONDS)
        finally:
            close_broken()

    django_test = sys.modules.get("django.test")
    if django_test and isinstance(instance, django_test.TransactionTestCase):
        instance.addCleanup(recover)
