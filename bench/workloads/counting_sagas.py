"""The sagas of bench/suites/test_sagas.py, as a module for `phantomdb saga work`."""

from phantomdb import Saga

STEPS = 5
COUNT = "UPDATE counters SET n = n + 1 WHERE id = %s"

database, external = Saga("database"), Saga("external")

for number in range(STEPS):
    database.step(name=f"step{number}")(lambda step: step.db.execute(COUNT, [step.input]).rowcount)
    external.step(name=f"step{number}", external=True)(lambda _: 1)
