"""RQ: plain, dependent, scheduled and retried jobs, run by `rq worker`."""

import subprocess
import sys
from datetime import timedelta
from pathlib import Path

from redis import Redis
from rounds import PAYLOAD, PORT, WAIT_S, rounds
from rq import Queue, Retry, get_current_job


def measure(number, payload=b""):
    return number + len(payload)


def fail_once(number):
    assert get_current_job().retries_left == 0, "the first attempt fails"
    return number


def result_of(job):
    """Wait on the job's stream of results. A failed attempt may come first."""
    for _ in range(WAIT_S):
        result = job.latest_result(timeout=1)
        if result and result.type is result.Type.SUCCESSFUL:
            return result.return_value
    raise AssertionError(f"{job.description} is {job.get_status()}")


def main():
    queue = Queue(connection=Redis(port=PORT, socket_timeout=WAIT_S))
    command = [Path(sys.executable).with_name("rq"), "worker", "--with-scheduler", "--quiet"]
    for _ in range(2):
        subprocess.Popen([*command, "--url", f"redis://127.0.0.1:{PORT}"], stdout=sys.stderr)
    for first, second, third, *others in rounds():
        jobs = {it + len(PAYLOAD): queue.enqueue("rq_jobs.measure", it, PAYLOAD) for it in others}
        jobs[first] = queue.enqueue("rq_jobs.measure", first, depends_on=list(jobs.values()))
        jobs[second] = queue.enqueue_in(timedelta(seconds=1), "rq_jobs.measure", second)
        jobs[third] = queue.enqueue("rq_jobs.fail_once", third, retry=Retry(max=1))
        assert [result_of(job) for job in jobs.values()] == list(jobs)
    assert (len(queue), queue.failed_job_registry.count) == (0, 0)


if __name__ == "__main__":
    main()
