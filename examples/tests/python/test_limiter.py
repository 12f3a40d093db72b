import asyncio
from contextlib import aclosing

import pytest
from limiter import Limiter


@pytest.mark.stormglass("redis")
async def test_a_slow_redis_sheds_load(storm):
    async with aclosing(Limiter(storm.url(), connections=2, patience=0.15)) as limiter:
        assert await limiter.admit(0) == "admitted"
        async with storm.fault("network:lag=200ms"):
            answers = await asyncio.gather(*map(limiter.admit, range(20)))
            assert set(answers) == {"admitted", "busy"}
            assert not limiter.is_bypassed
