"""The HTTP client, against a local server that sends prepared bytes."""

import socket
import threading
from contextlib import closing, contextmanager

import pytest

from phantomdb.base.errors import UnknownOutcome
from phantomdb.base.world import Address
from phantomdb.client import transport, view
from phantomdb.client.admin import Admin
from phantomdb.client.transport import NotANode, Unreachable

WAIT_S = 30
WHOLE = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\nX-Name: Value\r\n\r\nhello"


@contextmanager
def answering(answer):
    """Yield the address of a server that answers one request without a body, and closes."""

    def serve():
        client, _ = listener.accept()
        with client, client.makefile("rb") as request:
            while request.readline().strip():
                pass
            client.sendall(answer)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(WAIT_S)
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield Address(*listener.getsockname())
        finally:
            thread.join()


def send(answer, **options):
    with answering(answer) as address, closing(transport.connect(address, WAIT_S)) as connection:
        return transport.send(connection, "GET", "/", **options)


def test_a_whole_response_leaves_the_connection_reusable():
    response = send(WHOLE)
    assert (response.status, response.text, response.headers["x-name"]) == (200, "hello", "Value")
    assert response.is_reusable


def test_a_body_past_the_limit_is_cut_off_or_refused():
    response = send(WHOLE, bytes_max=2)
    assert (response.body, response.is_reusable) == (b"he", False)
    with pytest.raises(NotANode, match="invalid Content-Length"):
        send(WHOLE, bytes_max=2, needs_length=True)


@pytest.mark.parametrize("answer", [b"", b"not HTTP\r\n", WHOLE[:-1]])
@pytest.mark.parametrize(("method", "error"), [("GET", Unreachable), ("POST", UnknownOutcome)])
def test_an_action_without_a_whole_response_has_an_unknown_outcome(answer, method, error):
    with answering(answer) as address, pytest.raises(error, match=f"has not answered {method} /"):
        Admin(address).exchange(method, "/")


def test_another_protocol_is_not_taken_for_a_silent_node():
    with answering(b"-ERR unknown command\r\n") as address, pytest.raises(NotANode):
        view.ask(address, WAIT_S)
