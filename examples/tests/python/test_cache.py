import pytest
import redis
from cache import cached


@pytest.mark.stormglass("redis")
def test_a_silent_cache_times_out(storm):
    # The length keeps a client without a timeout from hanging. The expected error ends the fault early.
    with pytest.raises(redis.TimeoutError), storm.fault("pause=5s"):
        cached(storm.url(), "price")
