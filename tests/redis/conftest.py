"""Clients of the shared node with a Redis listener, on an empty cache."""

import pytest
from kit.cluster.nodes import session
from kit.redis.resp import Raw, client, redis_server


@pytest.fixture
def cache(cache_node):
    with client(cache_node) as cache:
        cache.flushall()
        yield cache
    assert "Traceback" not in cache_node.log.read_text()


@pytest.fixture
def raw(cache_node, cache):  # noqa: ARG001 - it empties the cache
    with Raw(cache_node.resp.port) as raw:
        yield raw


@pytest.fixture
def db(cache_node):
    with session(cache_node) as db:
        yield db


@pytest.fixture(scope="module")
def redis_port(tmp_path_factory):
    # Redis looks at the timeouts of blocked clients only this often.
    with redis_server(tmp_path_factory.mktemp("redis"), "--hz", "200") as server:
        yield server.port


@pytest.fixture(params=[2, 3], ids=["RESP2", "RESP3"])
def same_replies(request, raw, redis_port):
    """Give a function that asserts that commands get the replies of Redis."""

    def check(commands):
        replies = zip(commands, raw.pipeline(commands), peer.pipeline(commands), strict=True)
        differences = [f"{words}:\n  {a}\n  {b}" for words, a, b in replies if a != b]
        assert not differences, "\n".join(differences)

    with Raw(redis_port) as peer:
        peer("FLUSHALL")
        for it in (raw, peer):
            it("HELLO", request.param)
        yield check
