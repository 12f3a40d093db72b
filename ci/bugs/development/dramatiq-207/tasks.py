import json
import os

import dramatiq
import redis
import stormglass
from dramatiq.brokers.redis import RedisBroker
from dramatiq.middleware import Retries

pool = redis.ConnectionPool.from_url(os.environ["BROKER_URL"], socket_timeout=5)
# By default, the jobs of a dead worker return only after a minute and about a thousand commands.
broker = RedisBroker(connection_pool=pool, middleware=[Retries()], heartbeat_timeout=5000, maintenance_chance=1_000_000)
dramatiq.set_broker(broker)


@dramatiq.actor(min_backoff=500, max_backoff=2000)
def work(job: int) -> None:
    with stormglass.job(job):
        print(f"working on {job}", flush=True)


class Client(stormglass.Client):
    reconnects = True

    def submit(self, job: int) -> None:
        work.send(job)

    def pending(self) -> list[int]:
        queued = broker.client.hvals("dramatiq:default.msgs")
        delayed = broker.client.hvals("dramatiq:default.DQ.msgs")
        return [json.loads(message)["args"][0] for message in queued + delayed]


if __name__ == "__main__":
    stormglass.serve(Client)
