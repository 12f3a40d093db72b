import os

import stormglass
from huey import RedisHuey

huey = RedisHuey(url=os.environ["URL"])


@huey.task(name="work")
def work(job: int) -> None:
    with stormglass.job(job):
        print(f"working on {job}")


class Client(stormglass.Client):
    reconnects = True

    def submit(self, job: int) -> None:
        work(job)

    def pending(self) -> list[int]:
        return [task.args[0] for task in huey.pending()]


if __name__ == "__main__":
    # The name of a task includes its module, which the worker knows as `tasks`.
    import tasks

    stormglass.serve(tasks.Client)
