"""An upgrade across zones, on a real API server. The test stands in for the pods' kubelets."""

import json
import re
import shlex
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
from kit.clients.applications import eventually
from kit.cluster.kubernetes import BIN, control_plane, has_kubernetes
from kit.cluster.scaling import Scaler

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not has_kubernetes(), reason="needs the programs of ci/kubernetes"),
]

DEPLOY = Path(__file__).parents[2] / "docs" / "operate" / "deploy"
CHANGELOG = DEPLOY.parents[2] / "CHANGELOG.md"
CHART, ZONES = DEPLOY / "helm" / "phantomdb", "--set=zones={x,y,z}"
PODS = [f"phantomdb-{zone}-0" for zone in "abc"]


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with control_plane(tmp_path_factory.mktemp("kubernetes")) as running:
        yield running


def images(plane, space):
    pods = plane.get(space, "pods")["items"]
    return [it["spec"]["containers"][0]["image"] for it in pods]


def make_ready(plane, space, *pods):
    now = f"{datetime.now(UTC):%FT%TZ}"
    container = {"name": "node", "image": "any", "imageID": "", "ready": True, "restartCount": 0}
    status = {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": now}],
        "containerStatuses": [container | {"state": {"running": {"startedAt": now}}}],
    }
    patch = "--subresource=status", "-p", json.dumps({"status": status})
    plane.run("kubectl", "patch", "-n", space, "pod", *pods, *patch)


def rollout(plane, space, log):
    """Return the Deployment's program, with its own account."""
    pod = plane.get(space, "deployment/phantomdb-rollout")["spec"]["template"]["spec"]
    token = plane.run("kubectl", "create", "token", "-n", space, pod["serviceAccountName"])
    login = f"--kubeconfig={plane.write_kubeconfig(space, token.strip())}"
    [container] = pod["containers"]
    program, *words = container["command"] + container["args"]
    words = [it.replace("$(NAMESPACE)", space).replace("--in-cluster", login) for it in words]
    return Scaler([BIN / program, *words], log)


def wait_logged(program, line):
    eventually(lambda: program.log.read_text().endswith(f"{line}\n"))


def wait_observed(plane, space):
    """Wait until the StatefulSets' controller has acted on their newest version."""

    def is_observed(it):
        return it["status"].get("observedGeneration") == it["metadata"]["generation"]

    eventually(lambda: all(map(is_observed, plane.get(space, "sts")["items"])))


def test_one_pod_is_replaced_at_a_time_and_a_rollback_replaces_a_broken_one(plane, tmp_path):
    plane.create_namespace("roll")
    release = "-n", "roll", "phantomdb"
    plane.run("helm", "install", *release, CHART, ZONES, "--set=image=old")
    eventually(lambda: images(plane, "roll") == ["old"] * 3)
    make_ready(plane, "roll", *PODS)
    with rollout(plane, "roll", tmp_path / "log") as program:
        wait_logged(program, "all pods are up to date")
        plane.run("helm", "upgrade", *release, CHART, ZONES, "--set=image=broken")
        wait_logged(program, f"waiting for {PODS[2]}; outdated pods: 2")
        eventually(lambda: images(plane, "roll") == ["old", "old", "broken"])
        plane.run("helm", "rollback", *release)
        eventually(lambda: images(plane, "roll") == ["old"] * 3)
        make_ready(plane, "roll", PODS[2])
        wait_logged(program, "all pods are up to date")

        plane.run("helm", "upgrade", *release, CHART, ZONES, "--set=image=new")
        for left in (2, 1, 0):
            wait_logged(program, f"waiting for {PODS[left]}; outdated pods: {left}")
            wanted = ["old"] * left + ["new"] * (3 - left)
            eventually(lambda wanted=wanted: images(plane, "roll") == wanted)
            make_ready(plane, "roll", PODS[left])
        wait_logged(program, "all pods are up to date")


@pytest.mark.parametrize("tool", ["helm", "helm-client-side", "kubectl", "kubectl-server-side"])
def test_the_upgrade_from_rolling_statefulsets_replaces_no_pod_by_itself(plane, tmp_path, tool):
    """Earlier manifests had no update strategy, so the API server has stored its default."""
    plane.create_namespace(tool)

    def apply(folder, image):
        if tool.startswith("helm"):
            mode = f"--server-side={str(tool == 'helm').lower()}"
            release = "-n", tool, "phantomdb", folder / "helm" / "phantomdb", ZONES, mode
            plane.run("helm", "upgrade", "--install", *release, f"--set=image={image}")
        else:
            text = plane.run("kubectl", "kustomize", folder / "kubernetes" / "three-zones")
            text = text.replace("image: phantomdb", f"image: {image}")
            mode = f"--server-side={str(tool != 'kubectl').lower()}"
            plane.run("kubectl", "apply", "-n", tool, mode, "-f", "-", stdin=text)

    for file in shutil.copytree(DEPLOY, tmp_path / "earlier").rglob("*.yaml"):
        lines = file.read_text().splitlines(keepends=True)
        file.write_text("".join(it for it in lines if "updateStrategy" not in it))
    apply(tmp_path / "earlier", "old")
    eventually(lambda: images(plane, tool) == ["old"] * 3)
    make_ready(plane, tool, *PODS)
    if tool in ("helm", "kubectl-server-side"):
        # A server-side apply cannot remove that default, so the changelog has this step.
        with pytest.raises(AssertionError, match="only allowed for updateStrategy"):
            apply(DEPLOY, "new")
        [step] = re.findall(r"`(kubectl patch statefulset .*?)`", CHANGELOG.read_text())
        plane.run(*shlex.split(step), "-n", tool)
    for image in ("new", "newer"):
        apply(DEPLOY, image)
        wait_observed(plane, tool)
        sets = plane.get(tool, "sts")["items"]
        assert [it["spec"]["updateStrategy"] for it in sets] == [{"type": "OnDelete"}] * 3
        assert images(plane, tool) == ["old"] * 3


def test_pods_listen_on_both_ip_versions_and_prometheus_logs_in(plane):
    values = "--set=redis.enabled=true,search.enabled=true,monitoring.enabled=true"
    rendered = yaml.safe_load_all(plane.run("helm", "template", "phantomdb", CHART, values))
    specs = {it["kind"]: it.get("spec") for it in rendered}
    pod = specs["StatefulSet"]["template"]["spec"]
    listeners = [it for it in pod["containers"][0]["args"] if it.startswith("--listen")]
    assert ["=[::]:" in it for it in listeners] == [True] * 5
    [endpoint] = specs["PodMonitor"]["podMetricsEndpoints"]
    assert f"--host={endpoint['tlsConfig']['serverName']}" in pod["initContainers"][0]["args"]
