"""Keeps a connection that a fault has broken from failing Django's clean-up, which would leave the test's rows."""

from __future__ import annotations

import sys

from .deployment import END_SECONDS, Deployment

__tracebackhide__ = True


def close_broken() -> None:
    """Django does this after each request, but not in tests."""
    django_db = sys.modules.get("django.db")
    if not django_db or not sys.modules["django.conf"].settings.configured:
        return
    for connection in django_db.connections.all():
        if connection.connection is not None and not connection.in_atomic_block and not connection.is_usable():
            connection.close()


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
