"""procrastinate applies its schema and works off jobs. Takes the URL of an empty database.

Its queue is PL/pgSQL functions, and triggers record each job's events.
"""

import asyncio
import logging
import sys

import procrastinate
import psycopg

URL = sys.argv[1]
logging.getLogger("procrastinate").setLevel(logging.CRITICAL)
app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=URL))
done = []
has_ticked = asyncio.Event()


@app.task(name="add", queue="sums")
async def add(a, b):
    done.append(a + b)


@app.task(name="flaky", queue="sums", retry=2, pass_context=True)
async def flaky(context):
    if context.job.attempts == 0:
        raise ConnectionError("the first attempt fails")


@app.task(name="tick", queue="clock")
async def tick(timestamp):
    assert timestamp > 0
    has_ticked.set()


def rows(query):
    with psycopg.connect(URL) as db:
        return db.execute(query).fetchall()


def events(job):
    return [
        it
        for (it,) in rows(f"SELECT type FROM procrastinate_events WHERE job_id = {job} ORDER BY id")
    ]


async def main():
    async with app.open_async():
        await app.schema_manager.apply_schema_async()
        await add.batch_defer_async(*({"a": n, "b": n} for n in range(20)))
        retried = await flaky.defer_async()
        cancelled = await add.configure(queueing_lock="once").defer_async(a=100, b=0)
        [again] = await asyncio.gather(
            add.configure(queueing_lock="once").defer_async(a=0, b=0), return_exceptions=True
        )
        assert isinstance(again, procrastinate.exceptions.AlreadyEnqueued)
        assert await app.job_manager.cancel_job_by_id_async(cancelled)
        for _ in range(2):
            await app.run_worker_async(wait=False, concurrency=4, install_signal_handlers=False)
        assert sorted(done) == list(range(0, 40, 2))
        assert events(cancelled) == ["deferred", "cancelled"]
        attempts = [it for it in events(retried) if it != "scheduled"]
        assert attempts == ["deferred", "started", "deferred_for_retry", "started", "succeeded"]
        [queue] = await app.job_manager.list_queues_async()
        assert (queue["succeeded"], queue["cancelled"]) == (21, 1)

        app.periodic(cron="* * * * * *")(tick)
        worker = asyncio.create_task(app.run_worker_async(install_signal_handlers=False))
        await asyncio.wait_for(has_ticked.wait(), 60)
        worker.cancel()
        await asyncio.wait([worker])

        await app.job_manager.delete_old_jobs(nb_hours=0, include_cancelled=True)
        assert rows("SELECT id FROM procrastinate_jobs WHERE status = 'succeeded'") == []
        assert events(retried) == []


asyncio.run(main())
