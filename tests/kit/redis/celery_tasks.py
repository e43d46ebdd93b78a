"""A Celery application, whose broker and result store are at `PHANTOMDB_TEST_RESP`."""

import os

from celery import Celery


def application(url: str) -> Celery:
    app = Celery("celery_tasks", broker=f"{url}/0", backend=f"{url}/1")
    app.conf.task_acks_late = True

    @app.task(name="total", shared=False)
    def total(numbers):
        return sum(numbers)

    return app


app = application(os.environ.get("PHANTOMDB_TEST_RESP", "memory:/"))
