"""PostgreSQL through psycopg and asyncpg. A key's count is the number of its committed rows."""

from typing import Any

import asyncpg
import psycopg
import psycopg_pool
from cases import (
    BATCH,
    WORK_SECONDS,
    Action,
    Cases,
    Count,
    Trial,
    expect,
    in_order,
    wait,
)

CASES = Cases()
BOTH = "psycopg asyncpg"
NAME = "INSERT INTO t"
INSERT = "INSERT INTO t VALUES ($1)"
SCHEMA = f"""
CREATE TABLE t (v text);
CREATE INDEX ON t (v);
CREATE FUNCTION pay(key text) RETURNS void LANGUAGE sql AS 'INSERT INTO t VALUES (key)';
CREATE TABLE audited (v text);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    RAISE NOTICE 'begun'; PERFORM pg_sleep({WORK_SECONDS}); RAISE NOTICE 'done'; PERFORM pay(NEW.v); RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER audit AFTER INSERT ON audited INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit();
"""


def observe(url: str) -> Count:
    db = psycopg.connect(url, autocommit=True)
    if db.execute("SELECT to_regclass('t')").fetchone() == (None,):
        db.execute(SCHEMA)
    return lambda key: int(db.execute("SELECT count(*) FROM t WHERE v = %s", [key]).fetchone()[0])


def connect(driver: str, trial: Trial) -> Any:
    if driver == "psycopg":
        return trial.closing(psycopg.connect(trial.url, autocommit=True, cursor_factory=psycopg.RawCursor))
    db = wait(asyncpg.connect(trial.url))
    trial.cleanup.callback(lambda: wait(db.close()))
    return db


def sql(db: Any, text: str, *values: str) -> Action:
    if isinstance(db, psycopg.Connection):
        return lambda: db.execute(text, values or None)
    return lambda: wait(db.execute(text, *values))


@CASES.add(BOTH, NAME, 'INSERT INTO "public"."t"(v)')
def quoted_statement(driver: str, trial: Trial) -> Action:
    return sql(connect(driver, trial), f"""INSERT INTO "public"."t"(v) VALUES ('{trial.key}')""")


@CASES.add(BOTH, NAME, sample=True)
def new_connection(driver: str, trial: Trial) -> Action:
    return lambda: sql(connect(driver, trial), INSERT, trial.key)()


@CASES.add(BOTH, NAME)
def preparation(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    if driver == "psycopg":
        db.prepare_threshold = 0
    return sql(db, INSERT, trial.key)


@CASES.add(BOTH, NAME, counts=(1, 2), sample=True)
def prepared(driver: str, trial: Trial) -> Action:
    action = preparation(driver, trial)
    action()
    return action


@CASES.add(BOTH, NAME)
def pool(driver: str, trial: Trial) -> Action:
    if driver == "asyncpg":

        async def create() -> Any:
            return await asyncpg.create_pool(trial.url, min_size=2, max_size=2)

        connections = wait(create())
        trial.cleanup.callback(lambda: wait(connections.close()))
        return sql(connections, INSERT, trial.key)
    check = psycopg_pool.ConnectionPool.check_connection
    settings = {"autocommit": True}
    connections = psycopg_pool.ConnectionPool(trial.url, min_size=2, check=check, kwargs=settings, open=True)
    trial.closing(connections).wait()

    def insert() -> None:
        with connections.connection() as db:
            db.execute("INSERT INTO t VALUES (%s)", [trial.key])

    return insert


@CASES.add(BOTH, NAME)
def heartbeat(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    return in_order(sql(db, "SELECT 1"), sql(db, INSERT, trial.key))


@CASES.add(BOTH, "SELECT pay")
def function(driver: str, trial: Trial) -> Action:
    return sql(connect(driver, trial), "SELECT pay($1)", trial.key)


@CASES.add(BOTH, "COMMIT", bare=False)
def transaction(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    return in_order(sql(db, "BEGIN"), sql(db, INSERT, trial.key), sql(db, "COMMIT"))


@CASES.add(BOTH, "COMMIT", sample=True)
def commit_with_notice(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    sql(db, f"BEGIN; INSERT INTO audited VALUES ('{trial.key}')")()
    return sql(db, "COMMIT")


@CASES.add(BOTH, NAME, counts=(0, 2))
def script(driver: str, trial: Trial) -> Action:
    insert = f"INSERT INTO t VALUES ('{trial.key}')"
    text = f"{insert}; SELECT repeat('x', 50000); SELECT pg_sleep({WORK_SECONDS}); {insert}"
    return sql(connect(driver, trial), text)


@CASES.add(BOTH, NAME, counts=(0, BATCH), sample=True)
def batch(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    rows = [[trial.key]] * BATCH
    return lambda: db.cursor().executemany(INSERT, rows) if driver == "psycopg" else wait(db.executemany(INSERT, rows))


@CASES.add(BOTH, NAME, counts=(0, BATCH))
def large_answer(driver: str, trial: Trial) -> Action:
    text = f"INSERT INTO t SELECT $1::text FROM generate_series(1, {BATCH}) RETURNING repeat(v, 200)"
    return sql(connect(driver, trial), text, trial.key)


@CASES.add(BOTH, "COPY t", counts=(0, BATCH), sample=True)
def copy(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    if driver == "asyncpg":
        return lambda: wait(db.copy_records_to_table("t", records=[[trial.key]] * BATCH))

    def write() -> None:
        with db.cursor().copy("COPY t FROM STDIN") as rows:
            rows.write(f"{trial.key}\n" * BATCH)

    return write


@CASES.add("psycopg", NAME)
def fetch_in_pipeline(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)

    def insert() -> None:
        with db.pipeline():
            expect(db.execute(f"{INSERT} RETURNING v", [trial.key]).fetchone(), (trial.key,))

    return insert


@CASES.add(BOTH, NAME, bare=False)
def notification(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    sql(db, "LISTEN news")()
    return in_order(sql(connect(driver, trial), "NOTIFY news"), sql(db, INSERT, trial.key))
