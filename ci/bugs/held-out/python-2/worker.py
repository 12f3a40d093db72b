"""Runs the jobs of a table, each in the transaction that deletes its row."""

import asyncio
import sys

import stormglass
from tortoise import Model, Tortoise, fields
from tortoise.transactions import in_transaction

POLL_SECONDS = 0.2


class Job(Model):
    id = fields.BigIntField(primary_key=True)


async def run_next_job() -> bool:
    async with in_transaction():
        job = await Job.select_for_update(skip_locked=True).order_by("id").first()
        if job is None:
            return False
        async with stormglass.job(job.id):
            print(f"working on {job.id}", flush=True)
        await job.delete()
        return True


async def main(host: str, port: str) -> None:
    login = {"host": host, "port": port, "user": "postgres", "database": "postgres"}
    timeouts = {"timeout": 5, "command_timeout": 5, "server_settings": {"idle_in_transaction_session_timeout": "10s"}}
    database = {"engine": "tortoise.backends.asyncpg", "credentials": login | timeouts}
    await Tortoise.init({"connections": {"default": database}, "apps": {"jobs": {"models": ["__main__"]}}})
    await Tortoise.generate_schemas()
    print("polling", flush=True)
    while True:
        try:
            if await run_next_job():
                continue
        except Exception as error:  # noqa: BLE001
            print(f"will try again after {error!r}", flush=True)
        await asyncio.sleep(POLL_SECONDS)


asyncio.run(main(*sys.argv[1:]))
