import stormglass
from redis import Redis
from rq import Queue, Retry


def work(job: int) -> None:
    with stormglass.job(job):
        print(f"working on {job}")


class Client(stormglass.Client):
    reconnects = True

    def connect(self) -> None:
        self.queue = Queue(connection=Redis.from_url(self.greeting["url"]))

    def submit(self, job: int) -> None:
        retries = int(self.options["retries"])
        self.queue.enqueue("tasks.work", job, job_id=str(job), retry=Retry(retries) if retries else None)

    def pending(self) -> list[int]:
        started = self.queue.started_job_registry.get_job_ids(cleanup=False)
        return [int(job) for job in self.queue.job_ids + self.queue.intermediate_queue.get_job_ids() + started]


if __name__ == "__main__":
    stormglass.serve(Client)
