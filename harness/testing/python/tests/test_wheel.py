"""The plugin as a user gets it. ci/tests/test_package.py checks the format of the wheel."""

import shlex
import shutil
import site
import subprocess
import sys
import venv
from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]


def test_the_installed_plugin_finds_its_program_beside_a_copied_helper(project, tmp_path_factory):
    # Compressing the real binary would take long.
    project.write("program", f'#!/bin/sh\nexec {shlex.quote(project.env.pop("STORMGLASS"))} "$@"\n')
    (project.path / "program").chmod(0o755)
    project.write("licences/LICENSE", "text")
    subprocess.run([ROOT / "ci/packages/wheel", "program", "licences", "."], cwd=project.path, check=True)
    environment = tmp_path_factory.mktemp("environment")
    venv.create(environment, symlinks=True)
    project.python = environment / "bin/python"
    install = [sys.executable, "-m", "pip", "--python", project.python, "install", "--no-index"]
    subprocess.run([*install, *project.path.glob("*.whl")], check=True)

    # pytest comes from this environment, and the plugin only from the wheel.
    project.env["PYTHONPATH"] = site.getsitepackages()[0]
    del project.env["PYTEST_PLUGINS"]
    subprocess.run([project.python, "-c", "from stormglass import Client"], cwd=project.path, check=True)
    shutil.copy(ROOT / "targets/helpers/python/stormglass.py", project.path)
    project.tests("""
        import stormglass
        from stormglass_simulation import Server
        @pytest.mark.stormglass("redis")
        def test_installed(storm):
            assert stormglass.__file__ == os.path.abspath("stormglass.py")
            assert ask(storm) == "+PONG"
    """)
    assert project.run() == {"installed": "passed"}
