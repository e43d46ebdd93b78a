"""A provider whose machines are the pods of StatefulSets. Each node has the name of its pod.

It only reads and patches a StatefulSet's `scale`. A patch names the version that was read, so it
never overwrites another change. Only this module imports the Kubernetes client.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any

from kubernetes import client, config

from phantomdb.base.errors import UsageError
from phantomdb.client.scaling.provider import Members, ProviderFailed

#: Attempts at a patch. Every change of a pod's status gives the StatefulSet a new version.
_TRIES = 10


class KubernetesProvider:
    """Scales StatefulSets evenly, such as one for each zone. Their ordinals begin at 0."""

    def __init__(
        self, names: Sequence[str], namespace: str, kubeconfig: Path | None, *, timeout_s: float
    ) -> None:
        """Without `kubeconfig`, log in with the pod's service account. Raises `UsageError`."""
        settings = client.Configuration()
        try:
            if kubeconfig is None:
                config.load_incluster_config(client_configuration=settings)
            else:
                config.load_kube_config(
                    str(kubeconfig), client_configuration=settings, persist_config=False
                )
        except Exception as error:  # The client passes on whatever its parsers raise.
            source = kubeconfig or "the pod's service account"
            raise UsageError(f"cannot load {source}: {' '.join(str(error).split())}") from error
        settings.retries = 0
        self._api = client.AppsV1Api(client.ApiClient(settings))
        self._names, self._namespace = names, namespace
        #: For connecting, and for reading.
        self._timeouts_s = timeout_s, timeout_s

    def restore(self, members: Members) -> None:
        """Do nothing: Kubernetes restarts pods."""

    def nodes(self, members: Members) -> Sequence[str]:
        """Return the names of the pods that the StatefulSets should have."""
        return [pod for name, size in self._sizes(members).items() for pod in _pods(name, size)]

    def grow(self, count: int, members: Members) -> None:
        """Add replicas to the smallest StatefulSets until there are `count` in all."""
        sizes = self._sizes(members)
        while sum(sizes.values()) < count:
            sizes[min(sizes, key=sizes.__getitem__)] += 1
        for name, size in sizes.items():
            self._scale(name, partial(max, size))

    def victim(self, candidates: Sequence[str], members: Members) -> str | None:
        """Return the last pod of a largest StatefulSet. Kubernetes can remove no other ordinal."""
        sizes = self._sizes(members)
        most = max(sizes.values())
        last = [f"{name}-{most - 1}" for name in reversed(sizes) if sizes[name] == most]
        return next((pod for pod in last if pod in candidates), None)

    def release(self, name: str, members: Members) -> None:
        """Lower the number of replicas by one, if that removes exactly this pod."""
        del members
        owner = name.rpartition("-")[0]
        if owner not in self._names:
            raise ProviderFailed(f"{name} is not a pod of {', '.join(self._names)}")

        def without(replicas: int) -> int:
            pods = _pods(owner, replicas)
            if name in pods[:-1]:
                raise ProviderFailed(
                    f"{name} is no longer the last pod of its StatefulSet; delete it and its "
                    "volume claim, so that it joins as a new node, and run `scale cancel`"
                )
            return replicas - (name in pods)

        self._scale(owner, without)

    def _sizes(self, members: Members) -> dict[str, int]:
        sizes = {name: self._read(name)[0] for name in self._names}
        for name, size in sizes.items():
            if members.peers.keys().isdisjoint(_pods(name, size)):
                # Scaling it would start or delete the pods of something else.
                raise ProviderFailed(f"no pod of {self._title(name)} is a member of this cluster")
        return sizes

    def _title(self, name: str) -> str:
        return f"StatefulSet {self._namespace}/{name}"

    def _read(self, name: str) -> tuple[int, str]:
        """Return the number of replicas, and the version that has it."""
        with _failing(f"read {self._title(name)}"):
            scale = self._api.read_namespaced_stateful_set_scale(
                name, self._namespace, _request_timeout=self._timeouts_s
            )
            return scale.spec.replicas or 0, scale.metadata.resource_version

    def _scale(self, name: str, choose: Callable[[int], int]) -> None:
        for _ in range(_TRIES):
            replicas, version = self._read(name)
            if (wanted := choose(replicas)) == replicas or self._patch(name, wanted, version):
                return
        raise ProviderFailed(f"cannot scale {self._title(name)}: it keeps changing")

    def _patch(self, name: str, replicas: int, version: str) -> bool:
        """Set the number of replicas. Returns False if the version is outdated."""
        body = {"metadata": {"resourceVersion": version}, "spec": {"replicas": replicas}}
        with _failing(f"scale {self._title(name)}"):
            try:
                self._api.patch_namespaced_stateful_set_scale(
                    name, self._namespace, body, _request_timeout=self._timeouts_s
                )
            except client.ApiException as error:
                if error.status != HTTPStatus.CONFLICT:
                    raise
                return False
        return True


def _pods(name: str, replicas: int) -> list[str]:
    return [f"{name}-{ordinal}" for ordinal in range(replicas)]


@contextmanager
def _failing(what: str) -> Iterator[None]:
    try:
        yield
    except client.ApiException as error:
        raise ProviderFailed(f"cannot {what}: {_reason(error)}") from error
    except Exception as error:  # The client passes on whatever its HTTP library raises.
        raise ProviderFailed(f"cannot {what}: {error}") from error


def _reason(error: Any) -> str:
    with suppress(ValueError, TypeError, KeyError):
        return str(json.loads(error.body)["message"])
    return f"{error.status} {error.reason}"
