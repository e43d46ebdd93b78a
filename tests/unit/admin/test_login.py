"""After a few wrong passwords, a client of the admin API gets one try a second."""

from phantomdb.server.admin.login import APART_S, FREE_GUESSES, REMEMBERED_S, Guesses, SharedGuesses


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


def test_another_process_refuses_right_and_wrong_passwords_alike() -> None:
    common = Guesses()
    for _ in range(FREE_GUESSES):
        assert common.admit("here", 0, is_right=False)
    for is_right in (False, True):
        own = SharedGuesses(lambda host, result: common.admit(host, 0, is_right=result))
        assert not any(own.admit("here", 0, is_right=is_right) for _ in range(FREE_GUESSES))
        assert not own.allows("here", 0)
