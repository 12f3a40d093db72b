"""MariaDB through PyMySQL and Connector/Python. A key's count is the number of its committed rows."""

import tempfile
from pathlib import Path
from typing import Any

import mysql.connector
import pymysql
from cases import BATCH, WORK_SECONDS, Action, Cases, Count, Trial, in_order

CASES = Cases()
BOTH = "pymysql connector"
NAME = "INSERT INTO t"
INSERT = "INSERT INTO t VALUES (%s)"
SCHEMA = [
    "CREATE DATABASE IF NOT EXISTS calls",
    "USE calls",
    "CREATE TABLE IF NOT EXISTS t (v varchar(20), KEY (v))",
    f"""CREATE PROCEDURE IF NOT EXISTS pay(k text)
    BEGIN SELECT repeat('x', 50000); DO sleep({WORK_SECONDS}); INSERT INTO t VALUES (k); END""",
]


def login(trial: Trial) -> dict[str, Any]:
    return {"host": trial.host, "port": trial.port, "user": "root", "autocommit": True}


def observe(url: str) -> Count:
    cursor = pymysql.connect(**login(Trial(url, ""))).cursor()
    for text in SCHEMA:
        cursor.execute(text)

    def count(key: str) -> int:
        cursor.execute("SELECT count(*) FROM t WHERE v = %s", [key])
        return int(cursor.fetchone()[0])

    return count


def connect(driver: str, trial: Trial) -> Any:
    settings = login(trial) | {"database": "calls"}
    if driver == "pymysql":
        flags = pymysql.constants.CLIENT.MULTI_STATEMENTS
        return trial.closing(pymysql.connect(**settings, local_infile=True, client_flag=flags))
    # The time limit cannot interrupt the C extension.
    return trial.closing(mysql.connector.connect(**settings, allow_local_infile=True, use_pure=True))


def sql(db: Any, text: str, *values: str) -> Action:
    def execute() -> None:
        cursor = db.cursor()
        cursor.execute(text, values or None)
        for _ in range(10):
            cursor.fetchall()
            if not cursor.nextset():
                break

    return execute


@CASES.add(BOTH, NAME, "INSERT INTO `calls`.`t`(v)")
def quoted_statement(driver: str, trial: Trial) -> Action:
    return sql(connect(driver, trial), "INSERT INTO `calls`.`t`(v) VALUES (%s)", trial.key)


@CASES.add(BOTH, NAME, sample=True)
def new_connection(driver: str, trial: Trial) -> Action:
    return lambda: sql(connect(driver, trial), INSERT, trial.key)()


@CASES.add("connector", NAME)
def preparation(driver: str, trial: Trial) -> Action:
    cursor = connect(driver, trial).cursor(prepared=True)
    return lambda: cursor.execute(INSERT, [trial.key])


@CASES.add("connector", NAME, counts=(1, 2))
def prepared(driver: str, trial: Trial) -> Action:
    action = preparation(driver, trial)
    action()
    return action


@CASES.add("connector", NAME)
def pool(_driver: str, trial: Trial) -> Action:
    connections = mysql.connector.pooling.MySQLConnectionPool(2, **login(trial), database="calls", use_pure=True)
    trial.cleanup.callback(connections._remove_connections)

    def insert() -> None:
        # Returning a connection resets its session.
        connections.get_connection().close()
        sql(trial.closing(connections.get_connection()), INSERT, trial.key)()

    return insert


@CASES.add(BOTH, NAME)
def heartbeat(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    return in_order(lambda: db.ping(reconnect=False), sql(db, INSERT, trial.key))


@CASES.add(BOTH, "COMMIT", sample=True)
def commit(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    sql(db, "BEGIN")()
    sql(db, INSERT, trial.key)()
    return in_order(db.commit)


@CASES.add(BOTH, "COMMIT", bare=False)
def transaction(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    return in_order(sql(db, "BEGIN"), sql(db, INSERT, trial.key), db.commit)


@CASES.add(BOTH, "CALL pay", sample=True)
def procedure(driver: str, trial: Trial) -> Action:
    return sql(connect(driver, trial), "CALL pay(%s)", trial.key)


@CASES.add(BOTH, NAME, counts=(0, 2))
def script(driver: str, trial: Trial) -> Action:
    return sql(connect(driver, trial), f"{INSERT}; SELECT sleep({WORK_SECONDS}); {INSERT}", trial.key, trial.key)


@CASES.add(BOTH, NAME, counts=(0, BATCH))
def batch(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    return lambda: db.cursor().executemany(INSERT, [[trial.key]] * BATCH)


@CASES.add(BOTH, NAME, counts=(0, BATCH))
def large_answer(driver: str, trial: Trial) -> Action:
    text = f"INSERT INTO t SELECT %s FROM seq_1_to_{BATCH} RETURNING repeat(v, 200)"
    return sql(connect(driver, trial), text, trial.key)


@CASES.add(BOTH, "LOAD DATA", counts=(0, BATCH))
def load_data(driver: str, trial: Trial) -> Action:
    file = Path(trial.cleanup.enter_context(tempfile.TemporaryDirectory())) / "rows"
    file.write_text(f"{trial.key}\n" * BATCH)
    return sql(connect(driver, trial), f"LOAD DATA LOCAL INFILE '{file}' INTO TABLE t")
