"""Refreshes search entries with Celery. A task may be dropped, because a nightly run repairs the index."""

import stormglass
from celery import Celery

app = Celery("search")
app.conf.update(task_ignore_result=True, broker_connection_retry_on_startup=True, broker_connection_max_retries=None)


@app.task(name="refresh")
def refresh(document: int) -> None:
    with stormglass.job(document):
        print("refreshing document", document)


class Producer(stormglass.Client):
    reconnects = True

    def submit(self, job: int) -> None:
        refresh.apply_async([job], task_id=str(job), retry=False)


if __name__ == "__main__":
    stormglass.serve(Producer)
