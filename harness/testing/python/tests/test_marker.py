"""How the marker finds its target, and what it refuses."""

REFUSED = {
    "": "exactly one target",
    '"redis", node=3': "no keyword `node`",
    '"redis", scope="all"': "unknown scope `all`",
    '"redis", args="--seed 1"': "`args` must be a list",
    '"redis", args=["--no-such-flag"]': "--no-such-flag",
    "[]": "has no servers",
    '{"db": 5432}': "the server `db` must be a string",
    '{"db": "postgress"}': "the server `db`: unknown target `postgress`",
    '{"db": "redis"}, nodes=3': "takes neither `workload` nor `nodes`",
    '"rediss"': "rediss",
    '"missing.toml"': "cannot find `missing.toml`; looked for /",
}


def test_a_bad_marker_is_explained_without_a_traceback(project):
    tests = [f"@pytest.mark.stormglass({text})\ndef test_{n}(storm): pass" for n, text in enumerate(REFUSED)]
    project.tests("\n".join([*tests, "def test_unmarked(storm): pass"]))
    assert set(project.run().values()) == {"error"}
    for text, expected in zip(project.text.values(), [*REFUSED.values(), "add a marker"]):
        assert expected in text
        assert ".py:" not in text


def test_a_path_is_found_beside_the_test_or_in_the_root(project):
    for name in ["my tests/near.toml", "my tests/both.toml", "both.toml"]:
        project.write(name, (project.path / "server.toml").read_text())
    source = """
        @pytest.mark.stormglass("near.toml")
        def test_near(storm): pass
        @pytest.mark.stormglass("server.toml")
        def test_root(storm): pass
        @pytest.mark.stormglass("both.toml")
        def test_both(storm): pass
        @pytest.mark.stormglass(Path(__file__).parent / "both.toml")
        def test_absolute(storm): pass
    """
    project.tests(source, "my tests/test_it.py")
    assert project.run() == {"near": "passed", "root": "passed", "both": "error", "absolute": "passed"}
    assert "ambiguous" in project.text["both"]


def test_only_marked_tests_need_the_program(project):
    project.env["STORMGLASS"] = str(project.path / "missing")
    project.tests("""
        @pytest.mark.stormglass("redis")
        def test_marked(storm): pass
        def test_plain(): pass
    """)
    assert project.run() == {"marked": "error", "plain": "passed"}
    assert "correct or unset the variable" in project.text["marked"]
