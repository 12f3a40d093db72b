import json

import stormglass
from celery import Celery

app = Celery()


@app.task(name="work")
def work(job: int) -> None:
    with stormglass.job(job):
        print(f"working on {job}")


class Client(stormglass.Client):
    reconnects = True

    def submit(self, job: int) -> None:
        work.apply_async([job], task_id=str(job))

    def pending(self) -> list[int]:
        redis = app.connection().default_channel.client
        queued = [json.loads(message) for message in redis.lrange("celery", 0, -1)]
        taken = [json.loads(entry)[0] for entry in redis.hvals("unacked")]
        return [int(message["headers"]["id"]) for message in queued + taken]


if __name__ == "__main__":
    stormglass.serve(Client)
