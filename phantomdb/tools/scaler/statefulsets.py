"""A provider whose machines are the pods of StatefulSets. Each node has the name of its pod.

It patches a StatefulSet's `scale`, expands volume claims, and deletes those of a released pod.
For a rollout, it deletes outdated pods.
Each write names the version or the object that was read, so it never overrides another change.
Only this module imports the Kubernetes client.
"""

import json
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any

from kubernetes import client, config
from kubernetes.utils import parse_quantity
from tenacity import retry, retry_if_exception_type, stop_after_attempt

from phantomdb.base.errors import UsageError
from phantomdb.tools.scaler.provider import Members, ProviderFailed
from phantomdb.tools.scaler.rollout import Pod

#: Attempts at a patch. Every change of a pod's status gives the StatefulSet a new version.
_TRIES = 10
#: The interval between checks that a deleted claim is gone.
_POLL_S = 0.5


class _Outdated(ProviderFailed):
    """A StatefulSet has changed between a read and the write that depends on it."""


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
        connection = client.ApiClient(settings)
        self._api = client.AppsV1Api(connection)
        self._core = client.CoreV1Api(connection)
        self._claims = _Claims(connection, namespace, timeout_s)
        self._names, self._namespace = names, namespace
        #: For connecting, and for reading.
        self._timeouts_s = timeout_s, timeout_s

    def restore(self, members: Members) -> None:
        """Do nothing: Kubernetes restarts pods."""

    def nodes(self, members: Members) -> Sequence[str]:
        """Return the names of the pods that the StatefulSets should have."""
        return [pod for name, size in self._sizes(members).items() for pod in _pods(name, size)]

    def grow(self, count: int, members: Members) -> None:
        """Add replicas to the smallest StatefulSets until there are `count` in all.

        Fails if a new pod would get a claim that is left over from a node that is no member.
        """
        sizes = self._sizes(members)
        while sum(sizes.values()) < count:
            name = min(sizes, key=sizes.__getitem__)
            if (pod := f"{name}-{sizes[name]}") not in members.peers:
                self._claims.check_absent(pod)
            sizes[name] += 1
        for name, size in sizes.items():
            self._scale(name, partial(max, size))

    def victim(self, candidates: Sequence[str], members: Members) -> str | None:
        """Return the last pod of a largest StatefulSet. Kubernetes can remove no other ordinal."""
        sizes = self._sizes(members)
        most = max(sizes.values())
        last = [f"{name}-{most - 1}" for name in reversed(sizes) if sizes[name] == most]
        return next((pod for pod in last if pod in candidates), None)

    def release(self, name: str, members: Members) -> None:
        """Lower the replicas by one, if that removes exactly this pod, and delete its claims.

        The pod goes first: without its claim, it could join again as a new node.
        """
        if name in members.peers:
            raise ProviderFailed(f"{name} is still a member of the cluster")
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

        claims = self._claims.of(name)
        self._scale(owner, without)
        for claim in claims:
            self._claims.delete(claim)

    def set_first_size(self, count: int) -> None:
        """Give `count` replicas to each StatefulSet that still has the default of one."""
        for name in self._names:
            self._scale(name, lambda replicas: count if replicas == 1 else replicas)

    def expand_volumes(self, size: str) -> Iterator[str]:
        """Request `size` for each pod's claims that are smaller, and yield their names."""
        try:
            is_valid = parse_quantity(size) > 0
        except ValueError, ArithmeticError:
            is_valid = False
        if not is_valid:
            raise UsageError(f"{size!r} is not a valid size", hint="Write it as 100Gi.")
        for name in self._names:
            for pod in _pods(name, self._read(name)[0]):
                for claim in self._claims.of(pod):
                    if self._claims.expand(claim.name, size):
                        yield claim.name

    def pods(self) -> list[Pod]:
        """Return the pods that the StatefulSets should have. Raises `ProviderFailed`."""
        pods = []
        for name in self._names:
            with _failing(f"read {self._title(name)}"):
                owner = self._api.read_namespaced_stateful_set(
                    name, self._namespace, _request_timeout=self._timeouts_s
                )
            if owner.spec.update_strategy.type != "OnDelete":
                raise ProviderFailed(f"{self._title(name)} needs the update strategy OnDelete")
            pods += [self._read_pod(pod, owner) for pod in _pods(name, owner.spec.replicas)]
        return pods

    def delete_pod(self, pod: Pod) -> None:
        """Delete a pod, but no later one of the same name. Raises `ProviderFailed`."""
        options = client.V1DeleteOptions(preconditions=client.V1Preconditions(uid=pod.uid))
        with _failing(f"delete pod {self._namespace}/{pod.name}"):
            self._core.delete_namespaced_pod(
                pod.name, self._namespace, body=options, _request_timeout=self._timeouts_s
            )

    def _read_pod(self, name: str, owner: Any) -> Pod:
        with _failing(f"read pod {self._namespace}/{name}"):
            try:
                pod = self._core.read_namespaced_pod(
                    name, self._namespace, _request_timeout=self._timeouts_s
                )
            except client.ApiException as error:
                if error.status != HTTPStatus.NOT_FOUND:
                    raise
                return Pod(name)
        return Pod(name) if pod.metadata.deletion_timestamp else _state_of(pod, owner)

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

    @retry(retry=retry_if_exception_type(_Outdated), stop=stop_after_attempt(_TRIES), reraise=True)
    def _scale(self, name: str, choose: Callable[[int], int]) -> None:
        """Set the number of replicas to a function of the present one."""
        replicas, version = self._read(name)
        if (wanted := choose(replicas)) == replicas:
            return
        body = {"metadata": {"resourceVersion": version}, "spec": {"replicas": wanted}}
        with _failing(f"scale {self._title(name)}"):
            try:
                self._api.patch_namespaced_stateful_set_scale(
                    name, self._namespace, body, _request_timeout=self._timeouts_s
                )
            except client.ApiException as error:
                if error.status != HTTPStatus.CONFLICT:
                    raise
                raise _Outdated(f"cannot scale {self._title(name)}: it keeps changing") from None


class _Claims:
    """The volume claims of StatefulSets' pods in one namespace."""

    def __init__(self, connection: client.ApiClient, namespace: str, timeout_s: float) -> None:
        self._apps, self._core = client.AppsV1Api(connection), client.CoreV1Api(connection)
        self._namespace = namespace
        self._timeout_s = timeout_s
        self._limit: dict[str, Any] = {"_request_timeout": (timeout_s, timeout_s)}

    def of(self, pod: str) -> list[Any]:
        """Return the metadata of a pod's claims, whether or not the pod exists."""
        owner = pod.rpartition("-")[0]
        with _failing(f"read StatefulSet {self._namespace}/{owner}"):
            try:
                found = self._apps.read_namespaced_stateful_set(
                    owner, self._namespace, **self._limit
                )
            except client.ApiException as error:
                if error.status != HTTPStatus.FORBIDDEN:
                    raise
                # Earlier manifests grant only `scale`, and have Kubernetes delete the claims.
                return []
        names = [
            f"{template.metadata.name}-{pod}"
            for template in found.spec.volume_claim_templates or ()
        ]
        return [claim for name in names if (claim := self._read(name))]

    def check_absent(self, pod: str) -> None:
        """Raise unless a new pod would get empty volumes."""
        for claim in self.of(pod):
            if claim.deletion_timestamp is None:
                # Nothing shows that its node was drained, so it may have a last copy of rows.
                raise ProviderFailed(
                    f"{pod} is not a member, but its {self._title(claim.name)} exists; if its data "
                    f"are not needed, run `kubectl delete pvc -n {self._namespace} {claim.name}`"
                )
            self._wait_gone(claim)

    def delete(self, claim: Any) -> None:
        """Delete a claim, but no later one of the same name, and wait until it is gone."""
        options = client.V1DeleteOptions(preconditions=client.V1Preconditions(uid=claim.uid))
        with _failing(f"delete {self._title(claim.name)}"):
            try:
                self._core.delete_namespaced_persistent_volume_claim(
                    claim.name, self._namespace, body=options, **self._limit
                )
            except client.ApiException as error:
                if error.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
                    raise
        self._wait_gone(claim)

    def expand(self, name: str, size: str) -> bool:
        """Raise a claim's request to `size`. Returns False if it is as large, or not bound yet."""
        with _failing(f"expand {self._title(name)}"):
            claim = self._core.read_namespaced_persistent_volume_claim(
                name, self._namespace, **self._limit
            )
            is_smaller = parse_quantity(claim.spec.resources.requests["storage"]) < parse_quantity(
                size
            )
            if not is_smaller or claim.status.phase != "Bound":
                return False
            body = {
                "metadata": {"resourceVersion": claim.metadata.resource_version},
                "spec": {"resources": {"requests": {"storage": size}}},
            }
            self._core.patch_namespaced_persistent_volume_claim(
                name, self._namespace, body, **self._limit
            )
        return True

    def _wait_gone(self, claim: Any) -> None:
        """Kubernetes keeps a deleted claim until its pod has ended."""
        deadline = time.monotonic() + self._timeout_s
        while (found := self._read(claim.name)) and found.uid == claim.uid:
            if time.monotonic() > deadline:
                waited = f"{self._timeout_s:g} s"
                raise ProviderFailed(f"{self._title(claim.name)} is still in use after {waited}")
            time.sleep(_POLL_S)

    def _read(self, name: str) -> Any:
        with _failing(f"read {self._title(name)}"):
            try:
                return self._core.read_namespaced_persistent_volume_claim(
                    name, self._namespace, **self._limit
                ).metadata
            except client.ApiException as error:
                if error.status != HTTPStatus.NOT_FOUND:
                    raise
                return None

    def _title(self, name: str) -> str:
        return f"volume claim {self._namespace}/{name}"


def _state_of(pod: Any, owner: Any) -> Pod:
    # Until the controller has seen a change of the template, its revision is the former one.
    is_observed = owner.status.observed_generation == owner.metadata.generation
    revision = pod.metadata.labels["controller-revision-hash"]
    ready_s = [
        time.time() - condition.last_transition_time.timestamp()
        for condition in pod.status.conditions or ()
        if (condition.type, condition.status) == ("Ready", "True")
    ]
    return Pod(
        pod.metadata.name,
        pod.metadata.uid,
        is_outdated=is_observed and revision != owner.status.update_revision,
        is_running=any(status.state.running for status in pod.status.container_statuses or ()),
        is_available=any(seconds >= (owner.spec.min_ready_seconds or 0) for seconds in ready_s),
    )


def _pods(name: str, replicas: int) -> list[str]:
    return [f"{name}-{ordinal}" for ordinal in range(replicas)]


@contextmanager
def _failing(what: str) -> Iterator[None]:
    try:
        yield
    except _Outdated:
        raise
    except client.ApiException as error:
        raise ProviderFailed(f"cannot {what}: {_reason(error)}") from error
    except Exception as error:  # The client passes on whatever its HTTP library raises.
        raise ProviderFailed(f"cannot {what}: {error}") from error


def _reason(error: Any) -> str:
    with suppress(ValueError, TypeError, KeyError):
        return str(json.loads(error.body)["message"])
    return f"{error.status} {error.reason}"
