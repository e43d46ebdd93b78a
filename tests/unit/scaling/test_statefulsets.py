"""How the Kubernetes provider handles a StatefulSet that others change at the same time."""

from unittest.mock import Mock

import pytest
from kubernetes import client

from phantomdb.tools.scaler import statefulsets
from phantomdb.tools.scaler.provider import ProviderFailed


def scale_up(monkeypatch, answers):
    """Add a replica while the API answers the patches with `answers`, and count the patches."""
    api = Mock(**{"patch_namespaced_stateful_set_scale.side_effect": answers})
    api.read_namespaced_stateful_set_scale().spec.replicas = 3
    monkeypatch.setattr(statefulsets.config, "load_incluster_config", Mock())
    monkeypatch.setattr(client, "AppsV1Api", lambda _: api)
    provider = statefulsets.KubernetesProvider(["db"], "default", None, timeout_s=1)
    provider._scale("db", lambda replicas: replicas + 1)
    return api.patch_namespaced_stateful_set_scale.call_count


def test_a_patch_of_an_outdated_version_is_repeated(monkeypatch):
    assert scale_up(monkeypatch, [client.ApiException(409), client.ApiException(409), None]) == 3


@pytest.mark.parametrize(
    ("answers", "said"),
    [
        ([client.ApiException(409)] * 10, "it keeps changing"),
        ([client.ApiException(403, "Forbidden"), None], "403 Forbidden"),
    ],
)
def test_endless_conflicts_and_other_refusals_are_failures(monkeypatch, answers, said):
    with pytest.raises(ProviderFailed, match=rf"^cannot scale [^:]*: {said}$"):
        scale_up(monkeypatch, answers)
