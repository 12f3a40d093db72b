"""The project-wide setting, in suites that exist already."""

import pytest

APP = """
import os, redis
URL = os.environ["REDIS_URL"]
def call(*command):
    with redis.Redis.from_url(URL, socket_timeout=30) as client:
        return client.execute_command(*command)
"""
DJANGO_SETTINGS = """
import os
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth"]
LOGIN = {key: os.environ[f"DB_{key}"] for key in ("HOST", "PORT", "USER", "PASSWORD", "NAME")}
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **LOGIN}}
"""
COUNT_MIGRATIONS = """
from django.db.models.signals import pre_migrate
def count(sender, **_):
    with open("migrated", "a") as file:
        print(sender.label, file=file)
pre_migrate.connect(count)
"""


@pytest.fixture
def suite(project):
    project.setting("target = redis", "options.appendfsync = always", "env.REDIS_URL = {{ url }}")
    project.write("app.py", APP)
    return project


@pytest.mark.quick
def test_all_tests_use_the_server_that_the_application_saw_at_import(suite):
    suite.write("conftest.py", "import app\napp.call('INCR', 'n')\ndef pytest_sessionfinish(): app.call('PING')")
    suite.tests("""
        import app, redis
        @pytest.fixture
        def leaves_a_fault(storm):
            yield
            storm.inject("pause")
        def test_fault(storm, leaves_a_fault):
            storm.inject("kill")
            with pytest.raises(redis.ConnectionError):
                app.call("PING")
        def test_plain(): assert app.call("INCR", "n") == 2
        @pytest.mark.stormglass("redis")
        def test_own(storm): assert storm.url() != app.URL
    """)
    assert suite.run() == dict.fromkeys(["fault", "plain", "own"], "passed")
    assert suite.runner.returncode == 0
    assert not list(suite.path.rglob("report.html"))


def test_an_unmarked_test_with_a_shared_fixture_needs_the_setting(project):
    project.tests("""
        def test_old(session_storm): pass
        @pytest.mark.stormglass("redis", scope="session")
        def test_new(session_storm): pass
    """)
    assert project.run()["old"] == "error"
    assert "the setting `stormglass = redis`" in project.text["old"]
    assert project.run("-o", "stormglass=redis") == {"old": "passed", "new": "passed"}


def test_a_fault_does_not_reach_another_worker(suite):
    suite.write("conftest.py", "import app")
    suite.tests("""
        import app
        from pytest_stormglass.waiting import eventually
        def test_worker(request, worker_id):
            if worker_id == "gw0":
                with request.getfixturevalue("storm").fault("kill"):
                    Path("killed").touch()
                    eventually(Path("answered").exists, within=60)
            else:
                eventually(Path("killed").exists, within=60)
                app.call("PING")
                Path("answered").touch()
    """)
    assert suite.run("--dist=each", "--tx=2*popen") == {"worker": "passed"}


@pytest.mark.parametrize("order", [("dotenv_like", "django_like"), ("django_like", "dotenv_like")])
def test_the_variables_are_set_between_the_plugins_that_write_and_read_them(suite, order):
    hook = "import os, pytest\n@pytest.hookimpl(tryfirst={})\ndef pytest_load_initial_conftests(): {}"
    suite.write("dotenv_like.py", hook.format(True, "os.environ['REDIS_URL'] = 'unused'"))
    suite.write("django_like.py", hook.format(False, "import app"))
    suite.env["PYTEST_PLUGINS"] = ",pytest_stormglass.plugin,".join(order)
    suite.tests("import app\ndef test_url(storm): assert app.URL == storm.url()")
    assert suite.run() == {"url": "passed"}


@pytest.mark.parametrize("workers", [0, 2])
def test_django_migrates_once_and_continues_after_a_kill(project, workers):
    login = [f"env.DB_{field.upper()} = {{{{ {field} }}}}" for field in ("host", "port", "user", "password")]
    project.setting("postgres", "env.DB_NAME = {{ n1.database }}", *login)
    project.write("settings.py", DJANGO_SETTINGS)
    project.write("conftest.py", COUNT_MIGRATIONS)
    project.tests("""
        from django.contrib.auth.models import Group
        from django.db import OperationalError
        from django.test import TransactionTestCase
        @pytest.fixture(params=[pytest.param(it, marks=pytest.mark.django_db(transaction=it)) for it in (False, True)])
        def row(): Group.objects.create(name="unique")
        def test_noticed(row, storm):
            with storm.fault("kill"), pytest.raises(OperationalError):
                Group.objects.count()
        def test_unnoticed(row, storm): storm.inject("kill")
        def test_plain(row): assert Group.objects.count() == 1
        class TestClass(TransactionTestCase):
            @pytest.fixture(autouse=True)
            def keep(self, storm): self.storm = storm
            def test_first(self):
                Group.objects.create(name="unique")
                self.storm.inject("kill")
            test_second = test_first
    """)
    assert list(project.run("--ds=settings", f"-n{workers}").values()) == ["passed"] * 8
    assert project.runner.returncode == 0
    assert (project.path / "migrated").read_text().count("auth") == max(workers, 1)


def test_each_call_in_django_needs_real_commits(project):
    login = [f"env.DB_{field.upper()} = {{{{ {field} }}}}" for field in ("host", "port", "user", "password")]
    project.setting("postgres", "env.DB_NAME = {{ database }}", *login)
    project.write("settings.py", DJANGO_SETTINGS)
    project.tests("""
        from django.contrib.auth.models import Group
        from django.db.transaction import atomic
        from django.test import TransactionTestCase
        def create():
            for name in "ab": Group.objects.create(name=name)
        def check(storm, action):
            with storm.each_call(): action()
            assert Group.objects.count() in (0, 2)
        def test_refused(db, storm): check(storm, create)
        def test_half(transactional_db, storm): check(storm, create)
        def test_atomic(transactional_db, storm): check(storm, atomic(create))
        class TestClass(TransactionTestCase):
            @pytest.fixture(autouse=True)
            def keep(self, storm): self.storm = storm
            def test_class(self): check(self.storm, atomic(create))
    """)
    results = project.run("--ds=settings")
    assert results == {"refused": "failure", "half": "failure", "atomic": "passed", "class": "passed"}
    assert "inside a transaction" in project.text["refused"]
    assert "assert 1 in (0, 2)" in project.text["half"]


@pytest.mark.parametrize("workers", [0, 1])
def test_a_panic_in_an_ordinary_test_fails_the_run(project, workers):
    project.setting("server.toml", "env.PORT = {{ api.port }}")
    project.tests("""
        import socket
        def test_plain():
            with socket.create_connection(("127.0.0.1", os.environ["PORT"]), 30) as connection:
                connection.sendall(b"PANIC\\n")
                connection.recv(1)
    """)
    project.run(f"-n{workers}")
    assert project.runner.returncode == 1
    assert "the ledger is negative" in project.output()


@pytest.mark.parametrize(("ci", "result"), [("", "pytest.skip"), ("true", "error")])
def test_ordinary_tests_need_consent_for_their_variables_on_another_system(suite, ci, result):
    suite.env.update(STORMGLASS="", CI=ci, REDIS_URL="own")
    suite.write("mac.py", 'import platform\nplatform.system = lambda: "Darwin"')
    suite.tests("import app\ndef test_plain(): assert app.URL == 'own'\ndef test_fault(storm): pass")
    suite.start("-p", "mac")
    assert suite.runner.wait() == pytest.ExitCode.USAGE_ERROR
    assert "the real servers of REDIS_URL" in suite.output()
    suite.env["STORMGLASS_KEEP_ENV"] = "1"
    assert suite.run("-p", "mac") == {"plain": "passed", "fault": result}


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["nodes = 3"], "the target is missing"),
        (["redis", "node = 3"], "unknown key `node`"),
        (["redis", "nodes = many"], "must be a number"),
        (["redis", "etcd"], "`target` is given twice"),
        (["redis", "env.A = {{ uri }}"], "unknown placeholder `uri`"),
        (["redis", "env.A = {{ db.url }}"], "`db`"),
        (["redis", "env.A = {{ url }}", "scope = module"], "remove `scope`"),
        (["fixture:db", "env.A = {{ url }}"], "before any fixture"),
        (["rediss", "env.A = {{ url }}"], "rediss"),
    ],
)
def test_a_bad_setting_runs_no_test(project, lines, expected):
    project.setting(*lines)
    project.start()
    assert project.runner.wait() == pytest.ExitCode.USAGE_ERROR
    assert project.output().startswith("ERROR: the setting `stormglass`: ")
    assert expected in project.output()
