"""Repeats each test for `./run N`. Your own tests do not need this file."""

import os


def pytest_generate_tests(metafunc):
    rounds = int(os.environ.get("ROUNDS", "1"))
    if rounds > 1:
        metafunc.fixturenames.append("round")
        metafunc.parametrize("round", range(1, rounds + 1))
