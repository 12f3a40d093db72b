"""Machines on which the program cannot run."""

import platform

import pytest
from pytest_stormglass import program

pytestmark = pytest.mark.quick


@pytest.mark.parametrize(
    ("variables", "result"),
    [({}, "pytest.skip"), ({"CI": "true"}, "error"), ({"__TOX_ENVIRONMENT_VARIABLE_ORIGINAL_CI": "true"}, "error")],
)
def test_another_system_skips_fault_tests_except_in_ci(project, variables, result):
    project.env.update({"STORMGLASS": "", "CI": ""} | variables)
    project.write("conftest.py", 'import platform\nplatform.system = lambda: "Darwin"')
    project.tests("""
        @pytest.fixture(scope="module")
        def url(module_storm):
            return module_storm.url()
        @pytest.mark.stormglass("redis")
        def test_own(storm): pass
        @pytest.mark.stormglass("redis", scope="module")
        def test_shared(url): pass
        @pytest.mark.xfail
        @pytest.mark.stormglass("redis")
        def test_known(storm): pass
        @pytest.mark.xfail
        @pytest.mark.stormglass("redis", scope="module")
        def test_known_shared(url): pass
        def test_plain(): pass
    """)
    assert project.run() == dict.fromkeys(["own", "shared", "known", "known_shared"], result) | {"plain": "passed"}
    assert "Stormglass needs Linux, and this is Darwin" in project.text["own"]


def test_a_program_for_another_processor_gives_way_to_one_in_path(tmp_path, monkeypatch):
    def install(directory, elf_machine):
        file = tmp_path / directory / "stormglass"
        file.parent.mkdir()
        file.write_bytes(b"\x7fELF".ljust(18) + bytes([elf_machine, 0]))
        file.chmod(0o755)
        return str(file)

    monkeypatch.delenv("STORMGLASS")
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{tmp_path}/own")
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    monkeypatch.setattr(program, "__file__", str(tmp_path / "pytest_stormglass/program.py"))
    assert program.why_unsupported() is None
    install("bin", 62)
    assert "install its wheel for aarch64" in program.why_unsupported()
    own = install("own", 183)
    assert program.why_unsupported() is None
    assert program.installed_program() == own
