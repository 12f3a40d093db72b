"""A test that runs once for each lost request and answer."""

import re

import pytest

BANK = """
import pytest, redis

@pytest.fixture
def db(storm):
    with redis.Redis.from_url(storm.url()) as db:
        db.mset({"a": 100, "b": 0})
        yield db

def transfer(db):
    db.decrby("a", 30)
    db.incrby("b", 30)

def total(db):
    return sum(map(int, db.mget("a", "b")))
"""


@pytest.fixture
def bank(project):
    project.write("bank.py", BANK)
    return project


@pytest.mark.quick
def test_half_a_transfer_fails_with_a_line_that_repeats_it(bank):
    bank.tests("""
        from bank import *
        pytestmark = pytest.mark.stormglass("redis")
        def test_half(storm, db):
            print("a", "trial")
            with storm.each_call(): transfer(db)
            assert total(db) == 100
        def test_atomic(storm, db):
            with storm.each_call(): db.transaction(lambda pipe: (pipe.multi(), transfer(pipe)))
            assert total(db) == 100
    """)
    assert bank.run() == {"half": "failure", "atomic": "passed"}
    assert "assert 70 == 100" in bank.text["half"]
    assert "the block ended with ConnectionError" in bank.text["half"]
    assert bank.output().count("\na trial\n") == 1
    (bank.env["STORMGLASS_CALL"],) = re.findall(r"STORMGLASS_CALL='(.*?)'", bank.text["half"])
    assert bank.run("-k", "test_half") == {"half": "failure"}
    assert "assert 70 == 100" in bank.text["half"]


@pytest.mark.parametrize(("scope", "workers"), [("function", 0), ("module", 2)])
def test_each_trial_has_fresh_function_fixtures(bank, scope, workers):
    bank.tests(f"""
        from bank import *
        pytestmark = pytest.mark.stormglass("redis", scope="{scope}")
        @pytest.fixture(scope="class")
        def runs():
            runs = []
            yield runs
            assert len(runs) % 7 == 0
        class TestClass:
            @pytest.mark.parametrize("n", [1, 2])
            def test_fresh(self, storm, db, tmp_path, caplog, capsys, runs, n):
                assert not vars(self) and total(db) == 100
                self.used = (tmp_path / "new").mkdir()
                runs.append(n)
                with storm.each_call(): transfer(db)
            @pytest.fixture
            async def client(self, storm):
                async with redis.asyncio.from_url(storm.url()) as self.db: yield
            async def test_async(self, storm, db, client):
                async with storm.each_call():
                    await self.db.decrby("a", 30)
                    await self.db.incrby("b", 30)
                assert total(db) == 100
        class TestCase(unittest.TestCase):
            @pytest.fixture(autouse=True)
            def take(self, storm, db): self.storm, self.db = storm, db
            def test_unittest(self):
                with self.storm.each_call(): transfer(self.db)
                assert total(self.db) == 100
    """)
    results = bank.run(f"-n{workers}", "--timeout=100")
    assert results == {"fresh[1]": "passed", "fresh[2]": "passed", "async": "failure", "unittest": "failure"}
    for name in ["async", "unittest"]:
        assert "assert 70 == 100" in bank.text[name]


def test_only_the_error_of_a_fault_is_swallowed(bank):
    bank.tests("""
        from bank import *
        pytestmark = pytest.mark.stormglass("redis", scope="module")
        def test_assertion(storm, db):
            with storm.each_call():
                try: transfer(db)
                except redis.ConnectionError: assert False
        def test_own_error(storm, db):
            with storm.each_call(): raise KeyError(transfer(db))
        @pytest.mark.xfail
        def test_no_call(storm):
            with pytest.raises(Exception), storm.each_call(): pass
        def test_no_with(storm): storm.each_call()
        def test_twice(storm, db):
            for _ in range(2):
                with storm.each_call(): transfer(db)
        @pytest.fixture
        def once(db): assert db.incr("runs") == 1
        def test_old_data(storm, db, once):
            with storm.each_call(): transfer(db)
        @pytest.fixture
        def audit(db):
            yield
            assert total(db) == 100
        def test_teardown(storm, db, audit):
            with storm.each_call(): transfer(db)
        def test_skip(storm):
            with storm.each_call(): pytest.skip()
        @pytest.mark.xfail(strict=True, raises=AssertionError)
        def test_known(storm, db):
            with storm.each_call(): transfer(db)
            assert total(db) == 100
    """)
    results = bank.run()
    assert results.pop("skip") == "pytest.skip"
    assert results.pop("known") == "pytest.xfail"
    assert set(results.values()) == {"failure"}
    assert {name for name in results if "STORMGLASS_CALL" in bank.text[name]} == {"assertion", "teardown"}


def test_a_hang_fails_only_its_test(bank):
    bank.tests("""
        from bank import *
        pytestmark = pytest.mark.stormglass("redis")
        def test_blocked(storm, db):
            with storm.each_call(): db.incr("b")
            if total(db) == 100: threading.Event().wait(150)
        async def test_async(storm, db):
            async with storm.each_call():
                try: db.incr("b")
                except redis.ConnectionError: await asyncio.sleep(150 if total(db) == 100 else 0)
        @pytest.mark.timeout(5, func_only=True)
        def test_timeout(storm, db): test_blocked(storm, db)
        def test_next(db): pass
    """)
    assert bank.run("-n2") == {"blocked": "failure", "async": "failure", "timeout": "failure", "next": "passed"}
    for name in ["blocked", "async"]:
        assert "the trial did not end" in bank.text[name]
        assert "STORMGLASS_CALL='before:" in bank.text[name]
    assert "Timeout" in bank.text["timeout"]


@pytest.mark.quick
def test_an_exit_ends_the_block_and_a_misspelt_handler_fails(bank):
    bank.tests("""
        from bank import *
        pytestmark = pytest.mark.stormglass("redis", scope="module")
        def test_exit(storm, db):
            with storm.each_call():
                try: db.get("a")
                except redis.ConnectionError: raise SystemExit(1)
        def test_misspelt(storm, db):
            with storm.each_call():
                try: db.get("a")
                except redis.ConnectionError: loger.warn()
    """)
    assert bank.run() == {"exit": "passed", "misspelt": "failure"}


def test_strict_tells_the_first_use_of_a_driver_from_a_write_that_is_made_once(project):
    project.tests("""
        import functools, psycopg
        pytestmark = pytest.mark.stormglass("postgres", scope="module", strict=True)
        def sql(storm, statement):
            for _ in range(2):
                try:
                    with psycopg.connect(storm.url(), autocommit=True) as db:
                        cursor = db.execute(statement)
                        return cursor.description and cursor.fetchall()
                except psycopg.OperationalError: pass
        @functools.cache
        def probe(url):
            with psycopg.connect(url) as db, db.transaction(force_rollback=True), db.transaction(): pass
        def test_savepoint(storm):
            with storm.each_call():
                probe(storm.url())
                sql(storm, "CREATE TABLE IF NOT EXISTS t (n int)")
        def test_bonus(storm):
            sql(storm, "CREATE TABLE IF NOT EXISTS bonus (n int); CREATE TABLE IF NOT EXISTS visits (n int)")
            with storm.each_call():
                table = "visits" if sql(storm, "SELECT n FROM bonus") else "bonus"
                sql(storm, f"INSERT INTO {table} VALUES (1)")
        def test_catalog(storm):
            sql(storm, "DROP SEQUENCE IF EXISTS s; CREATE SEQUENCE s")
            with storm.each_call():
                sql(storm, "SELECT n FROM t")
                sql(storm, "SELECT nextval('s') FROM pg_catalog.pg_database LIMIT 1")
            assert sql(storm, "SELECT last_value FROM s") == [(1,)]
    """)
    assert project.run() == {"savepoint": "passed", "bonus": "failure", "catalog": "failure"}
    assert "only the first trial reached `before:call(INSERT INTO bonus" in project.text["bonus"]
    assert "after:call(SELECT nextval" in project.text["catalog"]


def test_strict_tells_a_cached_query_from_a_function_that_writes_once(project):
    project.tests("""
        import psycopg
        pytestmark = pytest.mark.stormglass("postgres", scope="module", strict=True)
        done = set()
        @pytest.mark.parametrize("once", ["WITH t AS (SELECT now()) SELECT * FROM t", "SELECT * FROM lo_creat(-1)"],
                                 ids=["read", "write"])
        def test_once(storm, once):
            with psycopg.connect(storm.url(), autocommit=True) as db, storm.each_call():
                if once not in done: done.add(db.execute(once) and once)
                db.execute("CREATE TABLE IF NOT EXISTS t (n int)")
    """)
    assert project.run() == {"once[read]": "passed", "once[write]": "failure"}


def test_calls_that_only_later_runs_make_are_tried(bank):
    bank.tests("""
        from bank import *
        pytestmark = pytest.mark.stormglass("redis", scope="module", strict=True)
        def test_warm(storm, db):
            is_warm = db.incr("runs") > 1
            with storm.each_call():
                db.get("a")
                if is_warm: transfer(db)
            assert total(db) == 100
    """)
    assert bank.run() == {"warm": "failure"}
    assert "after:call(DECRBY)" in bank.text["warm"]


def test_each_script_is_tried_however_it_is_sent(bank):
    bank.tests("""
        from bank import *
        pytestmark = pytest.mark.stormglass("redis", scope="module", strict=True)
        @pytest.mark.parametrize("sent", ["alternately", "unloaded"])
        @pytest.mark.parametrize("change", ["set", "incrby"])
        def test_retry(storm, db, change, sent):
            scripts = ["return 1", f"return redis.call('{change}', 'b', 30)"]
            is_whole = sent == "alternately" and db.incr(f"runs of {change}") % 2
            db.script_flush()
            if sent == "alternately": [db.script_load(it) for it in scripts]
            def run(script): db.eval(script, 0) if is_whole else db.register_script(script)()
            with storm.each_call("reset"):
                for script in scripts:
                    try: run(script)
                    except redis.ConnectionError: run(script)
            assert total(db) == 130
    """)
    for name, result in bank.run().items():
        assert result == ("passed" if "set" in name else "failure"), bank.text.get(name)


def test_one_script_does_not_stand_in_for_another(bank):
    bank.tests("""
        from bank import *
        pytestmark = pytest.mark.stormglass("redis", strict=True)
        def test_create(storm, db):
            script = "return redis.call('incr', 'c')" if db.incr("runs") == 1 else "return 1"
            with storm.each_call(): db.eval(script, 0)
    """)
    assert bank.run() == {"create": "failure"}
    assert "only the first trial reached `before:call(EVAL* " in bank.text["create"]
