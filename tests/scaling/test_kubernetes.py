"""The manifests and the provider against a real API server, with local nodes in place of pods."""

import json
import os
import socket
import subprocess
from pathlib import Path

import boto3
import pytest
import redis
import yaml
from kit.backup.backups import back_up, restored, run
from kit.backup.s3 import point_at, s3_server, weed_program
from kit.clients.applications import eventually
from kit.cluster.availability import get, status
from kit.cluster.kubernetes import BIN, Kubelet, control_plane, has_kubernetes
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.scaling import SCALE_S, Scaler, crowd, set_policy, wait_rest
from kit.search.indexes import send
from kit.transactions.writer import writing

from phantomdb.base.errors import UsageError
from phantomdb.tools.scaler.provider import Members, ProviderFailed
from phantomdb.tools.scaler.statefulsets import KubernetesProvider

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not has_kubernetes(), reason="needs the programs of ci/kubernetes"),
]

DEPLOY = Path(__file__).parents[2] / "docs" / "operate" / "deploy"
BASE, CHART = DEPLOY / "kubernetes" / "base", DEPLOY / "helm" / "phantomdb"
MEMBERS = Members("c1", {"phantomdb-0": "127.0.0.1:1"})


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with control_plane(tmp_path_factory.mktemp("kubernetes")) as running:
        yield running


def install(plane, namespace):
    """Apply the plain manifests as the manual says, and return the scaler's kubeconfig."""
    plane.create_namespace(namespace)
    files = "-f", BASE / "phantomdb.yaml", "-f", BASE / "scaler.yaml"
    plane.run("kubectl", "apply", "-n", namespace, *files)
    resize(plane, namespace, 3)
    token = plane.run("kubectl", "create", "token", "-n", namespace, "phantomdb-scaler").strip()
    return plane.write_kubeconfig(namespace, token)


def resize(plane, namespace, count):
    plane.run("kubectl", "scale", "-n", namespace, "statefulset/phantomdb", f"--replicas={count}")


def replicas(plane, namespace):
    return plane.get(namespace, "statefulset", "phantomdb")["spec"]["replicas"]


def claims(plane, namespace):
    """Return the ids of the volume claims that are not being deleted, by name."""
    found = [it["metadata"] for it in plane.get(namespace, "pvc")["items"]]
    return {it["name"]: it["uid"] for it in found if "deletionTimestamp" not in it}


def wait_pods(plane, namespace, count):
    eventually(lambda: len(plane.get(namespace, "pods")["items"]) == count)


def pod_of(plane, namespace, workload):
    spec = plane.get(namespace, workload)["spec"]
    return spec.get("jobTemplate", {"spec": spec})["spec"]["template"]


def prepare(plane, namespace, workload):
    """Run a job of the chart with its own account, and return its output."""
    pod = pod_of(plane, namespace, workload)["spec"]
    token = plane.run("kubectl", "create", "token", "-n", namespace, pod["serviceAccountName"])
    login = f"--kubeconfig={plane.write_kubeconfig(namespace, token.strip())}"
    [container] = pod["containers"]
    command = container["command"] + [
        login if it == "--in-cluster" else it for it in container["args"]
    ]
    done = subprocess.run(
        command, env=plane.environment, capture_output=True, text=True, check=False, timeout=300
    )
    return done.stdout + done.stderr


def test_the_manifests_form_a_cluster_that_grows_and_shrinks_and_grows_again(plane, tmp_path):
    kubeconfig, certs = install(plane, "shop"), tmp_path / "certs"
    for words in (["authority"], ["client", "scaler"]):
        subprocess.run([BIN / "phantomdb", "cert", *words, f"--certs={certs}"], check=True)
    secret = "kubectl", "create", "secret", "generic", "-n", "shop"
    files = f"--from-file={certs}/ca.crt", f"--from-file={certs}/ca.key"
    plane.run(*secret, "phantomdb-authority", *files)
    plane.run(*secret, "phantomdb-scaler", f"--from-file={certs}/clients/scaler")
    with Kubelet(plane, "shop", tmp_path) as node:
        [container] = plane.get("shop", "sts", "phantomdb")["spec"]["template"]["spec"][
            "containers"
        ]
        probes = [it["httpGet"]["path"] for key, it in container.items() if key.endswith("Probe")]
        wait_until(
            node,
            "it is ready",
            lambda: {status(node, it) for it in probes} == {200},
            seconds=SCALE_S,
        )
        with session(node) as db:
            db.execute("CREATE ROLE phantom_operator")
            db.execute("CREATE ROLE scaler LOGIN IN ROLE phantom_operator")
            db.execute("CREATE TABLE spread (k int PRIMARY KEY)")
            db.execute("SELECT create_distributed_table('spread', 'k', shard_count => 4)")

        pod = plane.get("shop", "deployment", "phantomdb-scaler")["spec"]["template"]
        program, *words = node.command(pod, pod["spec"]["containers"][0])
        words[words.index("--in-cluster")] = f"--kubeconfig={kubeconfig}"
        set_policy(node, "crowd", max_nodes=4, for_s=2)
        with (
            Scaler([BIN / program, *words], tmp_path / "scale.log"),
            writing(node.pg, every_s=0.2) as writer,
        ):
            with crowd(node, 40):
                assert wait_rest(node, 4)["members"][-1]["name"] == "phantomdb-3"
                plane.run("kubectl", "apply", "-n", "shop", "-k", BASE)
                assert replicas(plane, "shop") == 4, "applying the files again keeps the size"
            wait_rest(node, 3)
            assert replicas(plane, "shop") == 3
            # The pod of the same name can join only because its old volume is gone.
            with crowd(node, 40):
                wait_rest(node, 4)
        assert not writer.faults(node.pg)


def test_the_provider_repeats_safely_and_deletes_only_the_pod_that_it_names(plane):
    kubeconfig = install(plane, "calls")
    provider = KubernetesProvider(["phantomdb"], "calls", kubeconfig, timeout_s=30)
    for count in (5, 5, 4):
        provider.grow(count, MEMBERS)
    pods = provider.nodes(MEMBERS)
    assert pods == [f"phantomdb-{ordinal}" for ordinal in range(5)]
    assert provider.victim(pods, MEMBERS) == "phantomdb-4"
    assert provider.victim(pods[:4], MEMBERS) is None
    with pytest.raises(ProviderFailed, match="no longer the last pod"):
        provider.release("phantomdb-3", MEMBERS)
    for _ in range(2):
        provider.release("phantomdb-4", MEMBERS)
    assert replicas(plane, "calls") == 4

    # An operator scales between the provider's read and its patch.
    stale, read = [provider._read("phantomdb")], provider._read
    resize(plane, "calls", 6)
    provider._read = lambda name: stale.pop() if stale else read(name)
    with pytest.raises(ProviderFailed, match="no longer the last pod"):
        provider.release("phantomdb-3", MEMBERS)
    assert replicas(plane, "calls") == 6

    with pytest.raises(ProviderFailed, match="is a member of this cluster"):
        provider.nodes(Members("c2", {"n1": "127.0.0.1:1"}))
    with pytest.raises(ProviderFailed, match=r"cannot read StatefulSet calls/other: .* forbidden"):
        KubernetesProvider(["other"], "calls", kubeconfig, timeout_s=30).nodes(MEMBERS)


def test_scaling_to_zero_keeps_every_volume_and_only_a_release_deletes_one(plane):
    kubeconfig = install(plane, "kept")
    provider = KubernetesProvider(["phantomdb"], "kept", kubeconfig, timeout_s=30)
    provider.grow(5, MEMBERS)
    wait_pods(plane, "kept", 5)
    before = claims(plane, "kept")
    for count in (0, 5):
        resize(plane, "kept", count)
        wait_pods(plane, "kept", count)
    assert (claims(plane, "kept"), len(before)) == (before, 5)

    with pytest.raises(ProviderFailed, match="still a member"):
        provider.release("phantomdb-4", Members("c1", {"phantomdb-4": "127.0.0.1:1"}))
    provider.release("phantomdb-4", MEMBERS)
    # A scaler that was killed between its two steps has only lowered the replicas.
    resize(plane, "kept", 3)
    provider.release("phantomdb-3", MEMBERS)
    assert claims(plane, "kept").items() == set(sorted(before.items())[:3])
    assert replicas(plane, "kept") == 3

    account = "--as=system:serviceaccount:kept:phantomdb-scaler"
    asked = plane.attempt("kubectl", "auth", "can-i", "-n", "kept", account, "delete", "pvc/other")
    assert asked.stdout.strip() == "no"


def test_growth_gives_an_old_claim_only_to_the_member_that_owns_it(plane):
    provider = KubernetesProvider(["phantomdb"], "left", install(plane, "left"), timeout_s=30)
    provider.grow(4, MEMBERS)
    wait_pods(plane, "left", 4)
    before = claims(plane, "left")
    resize(plane, "left", 3)
    with pytest.raises(ProviderFailed, match="kubectl delete pvc -n left data-phantomdb-3"):
        provider.grow(4, MEMBERS)
    assert replicas(plane, "left") == 3
    provider.grow(4, Members("c1", {**MEMBERS.peers, "phantomdb-3": "127.0.0.1:2"}))
    assert (replicas(plane, "left"), claims(plane, "left")) == (4, before)


def test_the_role_of_earlier_manifests_still_grows_and_shrinks(plane):
    provider = KubernetesProvider(["phantomdb"], "old", install(plane, "old"), timeout_s=30)
    [scale, *_] = plane.get("old", "role", "phantomdb-scaler")["rules"]
    only_scale = json.dumps({"rules": [scale]})
    plane.run("kubectl", "patch", "-n", "old", "role/phantomdb-scaler", "-p", only_scale)
    provider.grow(4, MEMBERS)
    provider.release("phantomdb-3", MEMBERS)
    assert replicas(plane, "old") == 3


def test_a_silent_server_and_a_broken_kubeconfig_are_failures_with_a_reason(plane, tmp_path):
    config, path = json.loads(plane.kubeconfig.read_text()), tmp_path / "kubeconfig"
    with socket.create_server(("127.0.0.1", 0)) as silent:
        config["clusters"][0]["cluster"]["server"] = f"http://127.0.0.1:{silent.getsockname()[1]}"
        path.write_text(json.dumps(config))
        with pytest.raises(ProviderFailed, match="timed out"):
            KubernetesProvider(["phantomdb"], "any", path, timeout_s=0.5).nodes(MEMBERS)
    path.write_text("{")
    with pytest.raises(UsageError, match="cannot load"):
        KubernetesProvider(["phantomdb"], "any", path, timeout_s=1)


def test_the_overlay_has_a_founder_in_each_zone_and_the_provider_keeps_the_zones_even(plane):
    plane.create_namespace("zones")
    plane.run("kubectl", "apply", "-n", "zones", "-k", DEPLOY / "kubernetes" / "three-zones")
    sets = {it["metadata"]["name"]: it["spec"] for it in plane.get("zones", "sts")["items"]}
    assert list(sets) == ["phantomdb-a", "phantomdb-b", "phantomdb-c"]
    services = [it["metadata"]["name"] for it in plane.get("zones", "services")["items"]]
    for name, spec in sets.items():
        pod = spec["template"]["spec"]
        options = dict(word.split("=", 1) for word in pod["containers"][0]["args"])
        assert (spec["replicas"], spec["serviceName"] in services) == (1, True)
        assert options["--labels"] == f"zone={pod['nodeSelector']['topology.kubernetes.io/zone']}"
        assert options["--advertise-peer"].replace("$(POD)", f"{name}-0") in options["--join"]

    token = plane.run("kubectl", "create", "token", "-n", "zones", "phantomdb-scaler").strip()
    kubeconfig = plane.write_kubeconfig("zones", token)
    provider = KubernetesProvider(list(sets), "zones", kubeconfig, timeout_s=30)
    members, released = Members("c1", {f"{name}-0": "127.0.0.1:1" for name in sets}), []
    provider.grow(7, members)
    while len(pods := provider.nodes(members)) > 3:
        released.append(provider.victim(pods, members))
        provider.release(released[-1], members)
    assert released == ["phantomdb-a-2", "phantomdb-c-1", "phantomdb-b-1", "phantomdb-a-1"]


def test_the_chart_renders_the_manifests_and_an_upgrade_keeps_the_size(plane):
    def objects(text):
        return {(it["kind"], it["metadata"]["name"]): plain(it) for it in yaml.safe_load_all(text)}

    def plain(value):
        if isinstance(value, list):
            return [plain(it) for it in value]
        if isinstance(value, dict):
            return {k: plain(it) for k, it in value.items() if k != "app.kubernetes.io/instance"}
        return value

    plane.run("helm", "lint", "--strict", CHART)
    for zones, folder in (("null", "base"), ("{zone-a,zone-b,zone-c}", "three-zones")):
        values = f"--set=scaler.enabled=true,replicas=null,zones={zones}"
        rendered = plane.run("helm", "template", "phantomdb", CHART, values)
        built = plane.run("kubectl", "kustomize", DEPLOY / "kubernetes" / folder)
        assert objects(rendered) == objects(built)
    assert "at least 3" in plane.attempt("helm", "template", CHART, "--set=replicas=2").stderr

    plane.create_namespace("chart")
    release = "-n", "chart", "phantomdb", CHART, "--set=scaler.enabled=true"
    plane.run("helm", "install", *release)
    prepare(plane, "chart", "job/phantomdb-replicas-1")
    assert replicas(plane, "chart") == 3
    KubernetesProvider(["phantomdb"], "chart", plane.kubeconfig, timeout_s=30).grow(5, MEMBERS)
    plane.run("helm", "upgrade", *release, "--set=extraArgs={--memory=1GiB},storage.className=null")
    spec = plane.get("chart", "statefulset", "phantomdb")["spec"]
    assert spec["replicas"] == 5
    assert spec["template"]["spec"]["containers"][0]["args"][-1] == "--memory=1GiB"


@pytest.mark.parametrize("apply", ["true", "false"])
def test_a_rollback_keeps_the_size_that_the_cluster_has_scaled_to(plane, apply):
    space = f"back-{apply}"
    plane.create_namespace(space)
    release = "-n", space, f"--server-side={apply}", "phantomdb"
    plane.run("helm", "install", *release, CHART, "--set=image=mistyped")
    plane.run("helm", "upgrade", *release, CHART, "--set=image=phantomdb")
    assert prepare(plane, space, "job/phantomdb-replicas-2") == ""
    assert replicas(plane, space) == 3
    resize(plane, space, 5)
    plane.run("helm", "upgrade", *release, CHART, "--set=image=newer")
    resize(plane, space, 4)
    for revision, image in ((2, "phantomdb"), (3, "newer"), (1, "mistyped")):
        plane.run("helm", "rollback", *release, revision)
        [container] = pod_of(plane, space, "sts/phantomdb")["spec"]["containers"]
        assert (replicas(plane, space), container["image"]) == (4, image)
    assert prepare(plane, space, "job/phantomdb-replicas-1") == ""
    assert replicas(plane, space) == 4


def test_a_release_whose_manifest_has_the_size_keeps_it_in_an_upgrade(plane, tmp_path):
    rendered = plane.run("helm", "template", "phantomdb", CHART)
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates" / "all.yaml").write_text(rendered)
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: phantomdb, version: 0.1.0}")
    plane.create_namespace("earlier")
    for command, chart in (("install", tmp_path), ("upgrade", CHART), ("upgrade", CHART)):
        plane.run("helm", command, "-n", "earlier", "phantomdb", chart)
        assert replicas(plane, "earlier") == 3


def test_volumes_grow_with_an_upgrade_and_never_shrink(plane):
    def bind(count):
        """Stand in for a provisioner."""
        eventually(lambda: len(claims(plane, "disks")) == count)
        bound = "--subresource=status", "-p", '{"status": {"phase": "Bound"}}'
        plane.run("kubectl", "patch", "-n", "disks", "pvc", *claims(plane, "disks"), *bound)

    def sizes():
        found = plane.get("disks", "pvc")["items"]
        return [it["spec"]["resources"]["requests"]["storage"] for it in found]

    kind = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: disk}, "
    plane.run("kubectl", "create", "-f", "-", stdin=kind + "provisioner: none}")
    plane.create_namespace("disks")
    release = "-n", "disks", "phantomdb", CHART, "--set=storage.className=disk"
    plane.run("helm", "install", *release)
    prepare(plane, "disks", "job/phantomdb-replicas-1")
    bind(3)
    plane.run("helm", "upgrade", *release, "--set=storage.size=1Ti")
    job = plane, "disks", "cronjob/phantomdb-volumes"
    assert "cannot expand volume claim disks/data-phantomdb-0" in prepare(*job)
    plane.run("kubectl", "patch", "storageclass/disk", "-p", '{"allowVolumeExpansion": true}')
    resize(plane, "disks", 4)
    eventually(lambda: len(claims(plane, "disks")) == 4)
    assert prepare(*job).count("requested 1Ti") == 3
    bind(4)
    assert prepare(*job) == "requested 1Ti for data-phantomdb-3\n"
    plane.run("helm", "upgrade", *release, "--set=storage.size=900Gi")
    assert prepare(*job) == ""
    plane.run("helm", "rollback", "-n", "disks", "phantomdb", 1)
    assert (sizes(), replicas(plane, "disks")) == (["1Ti"] * 4, 4)


def test_the_backup_jobs_of_the_chart_write_what_can_be_restored(plane, tmp_path, monkeypatch):
    if (weed := weed_program()) is None:
        pytest.skip("needs SeaweedFS, or micromamba to install it")
    certs, key, url = tmp_path / "certs", tmp_path / "key", "s3://backups/shop"
    for words in (["authority"], ["client", "backup"]):
        subprocess.run([BIN / "phantomdb", "cert", *words, f"--certs={certs}"], check=True)
    key.write_text(os.urandom(32).hex())
    plane.create_namespace("saved")
    secret = "kubectl", "create", "secret", "generic", "-n", "saved"
    plane.run(
        *secret, "phantomdb-authority", *(f"--from-file={certs}/ca.{it}" for it in ("crt", "key"))
    )
    plane.run(*secret, "phantomdb-backup", f"--from-file={certs}/clients/backup")
    plane.run(*secret, "backup-key", f"--from-file={key}")
    values = (
        f"backup.url={url},backup.envSecret=backup-s3,backup.keySecret=backup-key,backup.keep=1"
    )
    plane.run("helm", "install", "-n", "saved", "phantomdb", CHART, f"--set={values}")
    prepare(plane, "saved", "job/phantomdb-replicas-1")
    (tmp_path / "s3").mkdir()
    with s3_server(weed, tmp_path / "s3") as port, Kubelet(plane, "saved", tmp_path) as node:
        settings = point_at(monkeypatch, port)
        plane.run(*secret, "backup-s3", *(f"--from-literal={k}={v}" for k, v in settings.items()))
        boto3.Session().client("s3").create_bucket(Bucket="backups")
        wait_until(node, "it is ready", lambda: status(node, "/readiness") == 200, seconds=SCALE_S)

        def run_pod(workload, *more):
            pod = pod_of(plane, "saved", workload)
            [first], [main] = pod["spec"]["initContainers"], pod["spec"]["containers"]
            for container, words in ((first, ()), (main, more)):
                command, variables = node.command(pod, container), node.environment(pod, container)
                subprocess.run([*command, *words], env=variables, check=True, timeout=300)
            return [it["backup"] for it in run("backup", "list", url)]

        with session(node) as db:
            db.execute("CREATE ROLE phantom_admin")
            db.execute("CREATE ROLE backup LOGIN BYPASSRLS IN ROLE phantom_admin")
            assert run_pod("deployment/phantomdb-backup", "--once") == ["full-00000001"]
            assert run_pod("cronjob/phantomdb-backup") == ["full-00000002"]
            db.execute("CREATE TABLE t AS SELECT 7 AS k")
            assert run_pod("deployment/phantomdb-backup", "--once") == ["full-00000002"]
        monkeypatch.setenv("PHANTOMDB_BACKUP_KEY_FILE", str(key))
        with restored(url, tmp_path / "new") as copy, session(copy.nodes[0]) as db:
            assert db.execute("TABLE t").fetchall() == [(7,)]


def test_the_chart_restores_a_backup_once_and_serves_redis_and_search(plane, tmp_path, monkeypatch):
    if (weed := weed_program()) is None:
        pytest.skip("needs SeaweedFS, or micromamba to install it")
    certs, key, url = tmp_path / "certs", tmp_path / "key", "s3://backups/shop"
    subprocess.run([BIN / "phantomdb", "cert", "authority", f"--certs={certs}"], check=True)
    key.write_text(os.urandom(32).hex())
    monkeypatch.setenv("PHANTOMDB_BACKUP_KEY_FILE", str(key))
    plane.create_namespace("anew")
    secret = "kubectl", "create", "secret", "generic", "-n", "anew"
    plane.run(*secret, "phantomdb-authority", f"--from-file={certs}")
    plane.run(*secret, "key", f"--from-file={key}")
    (tmp_path / "s3").mkdir()
    with s3_server(weed, tmp_path / "s3") as port, Kubelet(plane, "anew", tmp_path) as node:
        settings = point_at(monkeypatch, port)
        plane.run(*secret, "s3", *(f"--from-literal={k}={v}" for k, v in settings.items()))
        boto3.Session().client("s3").create_bucket(Bucket="backups")
        with running_cluster(tmp_path / "old", nodes=1) as old, session(old.nodes[0]) as db:
            db.execute("CREATE TABLE t AS SELECT 7 AS k")
            at = back_up(old.nodes[0], url)["time"]
            db.execute("DROP TABLE t")
            back_up(old.nodes[0], url, "follow")

        values = f"--set=restore.url={url},restore.at={at},restore.envSecret=s3"
        values += ",restore.keySecret=key,redis.enabled=true,search.enabled=true"
        refused = plane.attempt("helm", "template", CHART, f"{values},backup.url={url}/")
        assert "must differ" in refused.stderr
        plane.run("helm", "install", "-n", "anew", "phantomdb", CHART, values)
        prepare(plane, "anew", "job/phantomdb-replicas-1")
        wait_until(node, "it is ready", lambda: status(node, "/readiness") == 200, seconds=SCALE_S)
        wait_until(
            node,
            "three vote",
            lambda: get(node, "/cluster").get("survivable_failures"),
            seconds=SCALE_S,
        )
        with session(node) as db, redis.Redis(node.resp.host, node.resp.port) as cache:
            assert (db.execute("TABLE t").fetchall(), cache.incr("n")) == ([(7,)], 1)
        assert send(node.search, "GET", "/")[0] == 200
        ports = plane.get("anew", "service", "phantomdb")["spec"]["ports"]
        assert [it["port"] for it in ports] == [5432, 8008, 6379, 9200]

        # With an empty volume, the first pod does not found a rival of the running cluster.
        pod = plane.get("anew", "pod", "phantomdb-0")
        for volume in pod["spec"]["volumes"]:
            volume.pop("persistentVolumeClaim", None)
        container = pod["spec"]["initContainers"][-1]
        command, variables = node.command(pod, container), node.environment(pod, container)
        subprocess.run(command, env=variables, check=True, timeout=300)
        volume = tmp_path / f"{pod['metadata']['uid']}-data"
        assert list(volume.iterdir()) == []

        # Nor does it while that cluster is down, or starting.
        node.stop_pods()
        limited = ["timeout", "300", *command]
        with subprocess.Popen(limited, env=variables, stdout=subprocess.PIPE, text=True) as init:
            assert init.stdout.readline().startswith("waiting for")
            wait_until(node, "it finds them", lambda: init.poll() is not None, seconds=SCALE_S)
        assert (init.returncode, list(volume.iterdir())) == (0, [])
