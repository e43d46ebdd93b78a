"""The short statements that object mappers send most, and their tables."""

#: A statement has a kept plan after so many short executions.
WARM_UP_RUNS = 3
#: Each statement has one parameter, from 1 to this number.
AUTHORS = 500

SCHEMA = f"""
    CREATE TABLE author (id int PRIMARY KEY, number int NOT NULL UNIQUE, name text);
    CREATE TABLE topic (id int PRIMARY KEY, name text);
    CREATE TABLE post (
        id int PRIMARY KEY, author int REFERENCES author, topic int REFERENCES topic,
        day int NOT NULL, title text);
    CREATE INDEX post_by_author ON post (author, day);
    INSERT INTO author SELECT k, {AUTHORS} + 1 - k, md5(k::text)
        FROM generate_series(1, {AUTHORS}) k;
    INSERT INTO topic SELECT k, md5(k::text) FROM generate_series(0, 996) k;
    INSERT INTO post SELECT k, k % {AUTHORS} + 1, k % 997, k, md5(k::text)
        FROM generate_series(1, {20 * AUTHORS}) k;
    ANALYZE author, topic, post
"""

BY_KEY = {
    "by key": "SELECT * FROM author WHERE id = $1",
    "by key, with LIMIT": "SELECT * FROM author WHERE id = $1 LIMIT 21",
}
STATEMENTS = BY_KEY | {
    "by a unique column": "SELECT * FROM author WHERE number = $1 LIMIT 1",
    "a parent's newest children": "SELECT * FROM post WHERE author = $1 ORDER BY day DESC LIMIT 10",
    "their count": "SELECT count(*) FROM post WHERE author = $1",
    "a row joined with its parent": """SELECT * FROM post JOIN author a ON a.id = author
        WHERE post.id = $1""",
    "five rows from three tables": """SELECT title, a.name, t.name FROM post
        JOIN author a ON a.id = author JOIN topic t ON t.id = topic
        WHERE author = $1 ORDER BY day DESC LIMIT 5""",
}
WRITES = {
    "update": "UPDATE post SET title = 'new' WHERE author = $1 AND day < 600 RETURNING id > 0",
    "delete": "DELETE FROM post WHERE author = $1 AND day < 0 RETURNING id",
    "upsert": """INSERT INTO author VALUES (0, $1, 'new')
        ON CONFLICT (number) DO UPDATE SET name = excluded.name RETURNING id""",
    "all columns": """UPDATE post SET author = 500, topic = 1, day = $1::int, title = 'all'
        WHERE id = 499 RETURNING day""",
}
