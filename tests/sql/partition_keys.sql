# COLLATE and operator classes in partition keys, and the trees of partitioned indexes.
SET client_min_messages = warning

CREATE TABLE keyed_tree (k int, t text, CONSTRAINT positive CHECK (k > 0)) PARTITION BY RANGE (t COLLATE "POSIX" text_ops, k int4_ops)

CREATE TABLE keyed_low PARTITION OF keyed_tree (CONSTRAINT positive CHECK (k > 0)) FOR VALUES FROM ('A', 0) TO ('a', 0)

CREATE TABLE keyed_rest PARTITION OF keyed_tree DEFAULT PARTITION BY LIST (lower(t) COLLATE "C")

CREATE TABLE keyed_leaf PARTITION OF keyed_rest DEFAULT

INSERT INTO keyed_tree VALUES (1, 'Z'), (2, 'b')

SELECT tableoid::regclass::text, * FROM keyed_tree WHERE t > 'B'

SELECT pg_get_partkeydef('keyed_tree'::regclass), pg_get_partkeydef('keyed_rest'::regclass)

CREATE INDEX keyed_index ON keyed_tree (k)

SELECT relid::text, parentrelid::text, isleaf, level, relhassubclass, relfilenode = 0 FROM pg_partition_tree('keyed_index') JOIN pg_class ON oid = relid

SELECT relid::text, pg_partition_root(relid)::text FROM pg_partition_ancestors('keyed_leaf_k_idx')

DROP INDEX CONCURRENTLY keyed_index

CREATE TABLE keyed_wrongly (k int) PARTITION BY LIST (k COLLATE "C")

CREATE TABLE keyed_wrongly (k int) PARTITION BY LIST (xmin)

CREATE TABLE keyed_wrongly (k int) PARTITION BY LIST (((k, k)))

CREATE TABLE keyed_wrongly PARTITION OF keyed_rest FOR VALUES IN (t)

CREATE TABLE keyed_wrongly PARTITION OF keyed_rest (k NOT NULL, k DEFAULT 1) FOR VALUES IN ('x')
