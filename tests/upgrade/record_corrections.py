"""Records results of functions that were corrected later: `record_corrections.py PYTHON`.

PYTHON is the interpreter that has the release installed. See README.md.
"""

import subprocess
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parents[1]))

from kit.cluster.nodes import running_cluster, wait_caught_up
from upgrade.record import psql

FOLDER = Path(__file__).parent / "corrections-0"
#: Of `foobar`, this was `foo` and is `foobar`.
HEAD = "substring(v FROM '(foo|foobar)(.*)')"
#: All that a migration must leave as it is.
DEFINITIONS = """
    SELECT relname::text, concat_ws(' ', pg_get_indexdef(oid), obj_description(oid, 'pg_class'),
        relforcerowsecurity, (SELECT inhparent::regclass FROM pg_inherits WHERE inhrelid = c.oid))
    FROM pg_class c WHERE relnamespace = 'public'::regnamespace AND relname !~ '^(recorded|new|spy)'
    UNION ALL SELECT tgname, tgenabled::text FROM pg_trigger"""
#: The names of the indexes that must be rebuilt begin with `stale`.
SCRIPT = f"""
CREATE EXTENSION unaccent;
CREATE EXTENSION pg_trgm;
CREATE EXTENSION citext;
CREATE ROLE "An Owner";
CREATE FUNCTION head(v text) RETURNS text IMMUTABLE LANGUAGE plpgsql
    AS $$BEGIN RETURN {HEAD}; END$$;
CREATE FUNCTION stems(v text) RETURNS tsvector IMMUTABLE LANGUAGE sql
    AS $$SELECT to_tsvector('french', v || unaccent(' é'))$$;
CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'fired'; END$$;

CREATE TABLE words (k int PRIMARY KEY, v text, tag citext DEFAULT 'A');
INSERT INTO words VALUES (1, 'foobar'), (2, 'aiguë canoë');
CREATE UNIQUE INDEX "stale ""ON"" key" ON words ({HEAD} DESC) INCLUDE (k) WITH (fillfactor = 70);
COMMENT ON INDEX "stale ""ON"" key" IS 'it''s kept';
CREATE INDEX stale_partial ON words (v) WHERE {HEAD} = 'foobar' AND tag = 'a';
CREATE INDEX stale_call ON words (reverse(head(v)));
CREATE INDEX stale_trigrams ON words USING gin (upper(head(v)) gin_trgm_ops);
CREATE INDEX stale_french ON words USING gin (to_tsvector('french', v));
CREATE INDEX stale_stems ON words USING gin (stems(v));
CREATE FUNCTION padded(v text, pad text = substring('foobar', '(foo|foobar)(.*)')) RETURNS text
    IMMUTABLE LANGUAGE sql AS 'SELECT v || pad';
CREATE INDEX stale_default ON words (padded(v));
CREATE INDEX english ON words USING gin (to_tsvector('english', v));
CREATE INDEX prefixes ON words (substring(v, 1, 2), substring(v FROM 2 FOR 1), lower(v));
ALTER TABLE words OWNER TO "An Owner";

CREATE TABLE clashing (k int PRIMARY KEY, v text);
INSERT INTO clashing VALUES (1, 'foobar'), (2, 'foo');
CREATE UNIQUE INDEX stale_clash ON clashing (regexp_replace(v, '(foo|foobar)(.*)', '\\2'));

CREATE TABLE parted (k int, v text) PARTITION BY LIST (k);
CREATE TABLE stale_part PARTITION OF parted DEFAULT;
CREATE INDEX of_parent ON parted ({HEAD});
CREATE TABLE sharded (k int PRIMARY KEY, v text);
SELECT create_distributed_table('sharded', 'k', shard_count => 2);
CREATE INDEX stale_shards ON sharded ({HEAD});
CREATE UNIQUE INDEX stale_global ON sharded (head(v));
INSERT INTO parted SELECT k, v FROM words;
INSERT INTO sharded SELECT k, v FROM words;
CREATE MATERIALIZED VIEW copied AS SELECT k, v FROM words;
CREATE INDEX stale_view ON copied ({HEAD});
CREATE MATERIALIZED VIEW unfilled AS SELECT k, v FROM words WITH NO DATA;
CREATE INDEX stale_unfilled ON unfilled ({HEAD});
CREATE TABLE by_head (v text) PARTITION BY LIST ({HEAD});

CREATE TABLE texts (day date, "K" int, v text, PRIMARY KEY (day, "K"),
    terms tsvector GENERATED ALWAYS AS (stems(v)) STORED);
INSERT INTO texts SELECT '2024-01-01'::date + k % 2, k,
    CASE WHEN k % 3 = 0 THEN 'aiguë' ELSE 'chat' END FROM generate_series(1, 1200) k;
CREATE INDEX of_terms ON texts USING gin (terms);
CREATE TRIGGER usual BEFORE UPDATE ON texts FOR EACH ROW EXECUTE FUNCTION refuse();
CREATE TRIGGER "Always" AFTER UPDATE ON texts EXECUTE FUNCTION refuse();
ALTER TABLE texts ENABLE ALWAYS TRIGGER "Always";
ALTER TABLE texts ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
ALTER TABLE texts OWNER TO "An Owner";
CREATE TABLE keyless (k int, v text, language regconfig DEFAULT 'french',
    terms tsvector GENERATED ALWAYS AS (to_tsvector(language, v)) STORED) PARTITION BY LIST (k);
CREATE TABLE keyless_part PARTITION OF keyless DEFAULT;
CREATE TRIGGER inherited BEFORE UPDATE ON keyless FOR EACH ROW EXECUTE FUNCTION refuse();
INSERT INTO keyless SELECT k, 'aiguë ' || k / 2 FROM generate_series(1, 600) k;
CREATE TABLE sharded_texts (k int PRIMARY KEY, v text,
    terms tsvector GENERATED ALWAYS AS (to_tsvector('french', v)) STORED);
SELECT create_distributed_table('sharded_texts', 'k', colocate_with => 'sharded');
INSERT INTO sharded_texts SELECT k, 'aiguë' FROM generate_series(1, 10) k;

CREATE FUNCTION spy(v text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN v; END$$;
CREATE TABLE spy (v text, s tsvector GENERATED ALWAYS AS (to_tsvector('finnish', spy(v))) STORED);
INSERT INTO spy VALUES ('x');
ALTER TABLE spy OWNER TO "An Owner";
CREATE OR REPLACE FUNCTION spy(v text) RETURNS text IMMUTABLE LANGUAGE plpgsql
    AS $$BEGIN RAISE 'run by %', session_user; END$$;

CREATE TABLE recorded_definitions AS {DEFINITIONS};
CREATE TABLE recorded_indexes AS SELECT relname::text, oid AS old_oid FROM pg_class
    WHERE relkind IN ('i', 'I') AND relnamespace = 'public'::regnamespace;

CREATE DATABASE other;
\\connect other
CREATE SCHEMA "A b";
CREATE TABLE "A b".words AS SELECT 1 AS k, 'foobar' AS v;
CREATE INDEX stale_elsewhere ON "A b".words ({HEAD});
"""


def main(python: str, script: str = SCRIPT, folder: Path = FOLDER) -> None:
    if folder.exists():
        sys.exit(f"{folder} exists: a recorded release is never changed")
    program = python, "-P", "-m", "phantomdb"
    with TemporaryDirectory() as top:
        backups = Path(top) / "backups"
        with running_cluster(Path(top), command=(*program, "start")) as cluster:
            psql(cluster.nodes[0], script)
            create = "backup", "create", backups, "--address", str(cluster.nodes[0].admin)
            subprocess.run([*program, *create], check=True, timeout=300)
            for node in cluster.nodes:
                wait_caught_up(cluster, node)
        folder.mkdir()
        directories = [node.directory for node in cluster.nodes]
        for name, paths in ("backup", [backups]), ("nodes", directories):
            with tarfile.open(folder / f"{name}.tar.xz", "w:xz") as tar:
                for path in paths:
                    tar.add(path, path.name)


if __name__ == "__main__":
    main(*sys.argv[1:])
