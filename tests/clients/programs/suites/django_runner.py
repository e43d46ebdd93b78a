"""Django's test runner, with recorded outcomes."""

from django.test.runner import DiscoverRunner
from recording import Runner


class RecordingRunner(DiscoverRunner):
    test_runner = Runner
