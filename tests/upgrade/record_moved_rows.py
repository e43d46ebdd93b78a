"""Records the index entries that moved rows left in partitions: `record_moved_rows.py PYTHON`."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1]))

from upgrade.record_corrections import main

FOLDER = Path(__file__).parent / "moved-rows-0"
#: The names of the indexes that must be rebuilt begin with `jobs`.
SCRIPT = """
CREATE TABLE jobs (id int, state int, rank int, tags text[]) PARTITION BY LIST (state);
CREATE TABLE jobs_open PARTITION OF jobs FOR VALUES IN (0) PARTITION BY RANGE (id);
CREATE TABLE jobs_early PARTITION OF jobs_open (PRIMARY KEY (id), UNIQUE (rank)) DEFAULT;
CREATE TABLE jobs_done PARTITION OF jobs DEFAULT;
CREATE INDEX parent_tags ON jobs_open USING gin (tags);
CREATE INDEX jobs_sum ON jobs_early ((id + rank));
INSERT INTO jobs SELECT n, 0, n, ARRAY['tag ' || n] FROM generate_series(1, 5) n;
UPDATE jobs SET state = 1 WHERE id = 3;

CREATE TABLE half_keyed (id int NOT NULL, state int NOT NULL, rank int) PARTITION BY LIST (state);
CREATE TABLE jobs_unkeyed PARTITION OF half_keyed (UNIQUE (rank)) FOR VALUES IN (0);
CREATE TABLE other_unkeyed PARTITION OF half_keyed DEFAULT;
ALTER TABLE ONLY half_keyed ADD PRIMARY KEY (id, state);
INSERT INTO half_keyed VALUES (1, 0, 1);
UPDATE half_keyed SET state = 1;

CREATE TABLE keyed (id int, state int, rank int, PRIMARY KEY (id, state)) PARTITION BY LIST (state);
CREATE TABLE keyed_open PARTITION OF keyed FOR VALUES IN (0);
CREATE TABLE keyed_done PARTITION OF keyed DEFAULT;
CREATE INDEX parent_rank ON keyed (rank);
INSERT INTO keyed VALUES (1, 0, 1);
UPDATE keyed SET state = 1;

CREATE TABLE recorded_indexes AS SELECT relname::text, oid AS old_oid FROM pg_class
    WHERE relkind = 'i' AND relnamespace = 'public'::regnamespace AND relname !~ 'pkey';
"""

if __name__ == "__main__":
    main(sys.argv[1], SCRIPT, FOLDER)
