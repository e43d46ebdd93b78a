-- claim by a subquery: 2
UPDATE jobs SET state = 'running' WHERE id = (
    SELECT id FROM jobs WHERE state = 'ready' AND queue = 'mail'
    ORDER BY priority, run_at, id LIMIT 1 FOR UPDATE SKIP LOCKED
) RETURNING id;
-- claim a batch by IN: 20
UPDATE jobs SET state = 'running' WHERE id IN (
    SELECT id FROM jobs WHERE state = 'ready' AND queue = 'mail'
    ORDER BY priority ASC, run_at ASC, id ASC LIMIT 10 FOR UPDATE SKIP LOCKED
) RETURNING id;
-- claim a batch by a CTE: 20
WITH next AS (
    SELECT id FROM jobs WHERE state = 'ready' AND queue = 'mail' AND run_at <= now()
    ORDER BY priority, run_at, id LIMIT 10 FOR UPDATE SKIP LOCKED
) UPDATE jobs SET state = 'running' FROM next WHERE jobs.id = next.id RETURNING jobs.id;
-- claim a batch by an array: 10
UPDATE jobs SET state = 'running' WHERE id = ANY (ARRAY(
    SELECT id FROM jobs WHERE state = 'ready' ORDER BY priority DESC, run_at LIMIT 5 FOR UPDATE SKIP LOCKED
)) RETURNING id;
-- most urgent by a partial index: 1
SELECT id FROM jobs WHERE state = 'ready' AND run_at <= now()
ORDER BY priority DESC, run_at LIMIT 1 FOR UPDATE SKIP LOCKED;
-- most urgent of two queues: 3
SELECT id FROM jobs WHERE state = 'ready' AND queue IN ('mail', 'reports')
ORDER BY priority DESC, run_at ASC LIMIT 1 FOR NO KEY UPDATE SKIP LOCKED;
-- oldest of a priority: 1
SELECT min(run_at) FROM jobs WHERE state = 'ready' AND queue = 'mail' AND priority = 2;
-- is a job enqueued: 1
SELECT EXISTS (SELECT FROM jobs WHERE unique_key = 'key7000' AND state <> 'done');
-- jobs of a worker: 4
UPDATE jobs SET state = 'ready', locked_by = NULL WHERE locked_by = 'worker1';
-- all locked jobs: 10
SELECT id FROM jobs WHERE locked_by IS NOT NULL;
-- rescue stuck jobs: 10
UPDATE jobs SET state = 'ready' WHERE state = 'running' AND run_at < now() - interval '1 hour';
-- running jobs by queue: 10
SELECT queue, count(*) FROM jobs WHERE state = 'running' GROUP BY queue;
-- complete by an array: 3
UPDATE jobs SET state = 'done' WHERE id = ANY ('{4001,6000,7999}');
-- complete by unnest: 3
UPDATE jobs SET state = done.state
FROM unnest('{4001,6000,7999}'::bigint[], '{done,done,ready}'::text[]) AS done (id, state)
WHERE jobs.id = done.id;
-- prune finished jobs: 100
DELETE FROM jobs WHERE id IN (SELECT id FROM jobs WHERE state = 'done' ORDER BY id LIMIT 50);
-- head after many deletes: 1
SELECT id FROM outbox ORDER BY id LIMIT 1;
-- least id after many deletes: 1
SELECT min(id) FROM outbox;
-- greatest id after many deletes: 1
SELECT max(id) FROM outbox;
-- pop after many deletes: 2
DELETE FROM outbox WHERE id = (SELECT id FROM outbox ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id;
-- is anything left after many deletes: 1
SELECT EXISTS (SELECT FROM outbox);
-- claim by ctid: 2
UPDATE jobs SET state = 'running' WHERE ctid = (SELECT ctid FROM jobs WHERE id = 7) RETURNING id;
-- claim a batch by an array of ctids: 10
UPDATE jobs SET state = 'running' WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM jobs ORDER BY id LIMIT 5 FOR UPDATE SKIP LOCKED
)) RETURNING id;

-- a user, if there is any job: 2
SELECT id FROM users WHERE id = 7 AND EXISTS (SELECT FROM jobs);

-- all orders, unless there is a job: 1
SELECT id FROM orders WHERE NOT EXISTS (SELECT FROM jobs);
