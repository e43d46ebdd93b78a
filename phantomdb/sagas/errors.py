"""Errors of sagas that applications and operators see."""

from phantomdb.base.errors import PhantomError


class SagaError(PhantomError):
    """An operation on sagas is not possible: the message says why."""


class NoSuchSaga(SagaError):
    """No saga has this id or key."""
