"""Records keys of types whose comparisons were corrected later: `record_comparisons.py PYTHON`."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1]))

from upgrade.record_corrections import main

FOLDER = Path(__file__).parent / "comparisons-0"
SCRIPT = """
CREATE EXTENSION hstore;
CREATE TABLE pairs (h hstore PRIMARY KEY, k int);
INSERT INTO pairs VALUES ('a=>1, b=>2', 1), ('z=>1', 2);
CREATE TABLE searches (q tsquery PRIMARY KEY, k int);
INSERT INTO searches VALUES ('a', 1), ('a:*', 2);
CREATE TABLE hits (q tsquery REFERENCES searches ON DELETE CASCADE, k int);
INSERT INTO hits TABLE searches;
CREATE TABLE parted (q tsquery PRIMARY KEY) PARTITION BY LIST (q);
"""

if __name__ == "__main__":
    main(sys.argv[1], SCRIPT, FOLDER)
