from contextlib import aclosing

import pytest
from pool import Pool, PoolError


@pytest.mark.stormglass("postgres", scope="session")
async def test_the_pool_outlives_a_restart(storm):
    async with aclosing(Pool(storm.url())) as pool:
        assert await pool.ping()
        await storm.aio.inject("terminate")
        await storm.aio.recover()
        await storm.aio.eventually(pool.ping, within=10, ignoring=PoolError)
