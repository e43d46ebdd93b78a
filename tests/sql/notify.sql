# LISTEN, NOTIFY and UNLISTEN as statements. tests/protocol/test_notifications.py covers delivery.

LISTEN quiet

LISTEN quiet

NOTIFY nobody

NOTIFY "No body", 'text'

SELECT pg_notify('nobody', 'text'), pg_notify('nobody', NULL)

SELECT pg_notify('', 'text')

SELECT pg_notify(NULL, 'text')

SELECT pg_notify(repeat('c', 64), 'text')

SELECT pg_notify('nobody', repeat('p', 7999))

SELECT pg_notify('nobody', repeat('p', 8000))

BEGIN READ ONLY

NOTIFY quiet

UNLISTEN quiet

ROLLBACK

UNLISTEN absent

UNLISTEN *
