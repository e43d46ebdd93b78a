"""After a few wrong passwords, a client of the admin API gets one try a second."""

from phantomdb.server.admin.login import APART_S, FREE_GUESSES, REMEMBERED_S, Guesses


def test_only_the_client_with_wrong_passwords_is_throttled() -> None:
    guesses = Guesses()
    for _ in range(FREE_GUESSES):
        assert guesses.allows("here", 0)
        guesses.was_wrong("here", 0)
    assert not guesses.allows("here", APART_S / 2)
    assert guesses.allows("there", 0)
    assert guesses.allows("here", APART_S)
    guesses.was_wrong("here", REMEMBERED_S)
    assert guesses.allows("here", REMEMBERED_S), "the others are forgotten"
