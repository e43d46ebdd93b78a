"""Public programs that use Elasticsearch run unchanged. Each script checks its own results."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from kit.harness.offline import FETCH_JARS, install, install_node_modules, install_venv
from kit.search.indexes import cluster_setting, corpus, load, ok, send

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not shutil.which("npm"), reason="needs Node"),
]
SCRIPTS = Path(__file__).parents[1] / "clients" / "search"


def run(folder, *command):
    subprocess.run(command, cwd=folder, check=True, timeout=400)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Give a copy of the scripts, with the programs installed beside them."""
    top = shutil.copytree(SCRIPTS, tmp_path_factory.mktemp("programs") / "search")
    install_node_modules(top)
    # LangChain's store needs an older Python than the other programs.
    langchain = top / "langchain-elasticsearch.txt"
    install_venv(top / "langchain-venv", langchain)
    install_venv(top / "venv", *sorted(set(top.glob("*.txt")) - {langchain}))
    return top


@pytest.mark.parametrize(
    "script",
    [
        "django_rebuild.py",
        "faceted_search.py",
        "winston_logs.js",
        "wagtail_pages.py",
        "langchain_store.py",
        "haystack_store.py",
    ],
)
def test_a_program_does_its_job(folder, search_cluster, script):
    venv = "langchain-venv" if script == "langchain_store.py" else "venv"
    interpreter = "node" if script.endswith(".js") else f"{venv}/bin/python"
    run(folder, interpreter, script, f"http://{search_cluster.nodes[1].search}")


@pytest.fixture(scope="module")
def run_java(tmp_path_factory, search_node):
    top = shutil.copytree(SCRIPTS, tmp_path_factory.mktemp("java") / "search")
    install(FETCH_JARS, cwd=top)
    java = "java", "-XX:TieredStopAtLevel=1", "-cp", "lib/*"
    return lambda source: run(top, *java, source, f"http://{search_node.search}")


def test_the_java_client_decodes_every_reply(run_java):
    run_java("TypedClient.java")


def test_hibernate_search_manages_its_schema_and_finds_its_entities(run_java, search_node):
    with cluster_setting(search_node, "compatibility.hide_distribution", "true"):
        run_java("HibernateBooks.java")


def test_elasticdump_exports_an_index_and_imports_it_elsewhere(
    folder, search_cluster, search_node, any_node
):
    documents, source = corpus(700), search_cluster.nodes[0]
    load(any_node, documents, shards=3, name="dumped")
    any_node.indices.put_alias(
        index="dumped", name="dumped-sold", body={"filter": {"term": {"sold": True}}}
    )
    for kind in ("settings", "mapping", "alias", "data"):
        dump = "node_modules/.bin/elasticdump", "--quiet", f"--type={kind}"
        run(folder, *dump, f"--input=http://{source.search}/dumped", f"--output={kind}.json")
        target = f"http://{search_node.search}" + "/dumped" * (kind != "alias")
        run(folder, *dump, f"--input={kind}.json", f"--output={target}")
    exported = map(json.loads, (folder / "data.json").read_text().splitlines())
    assert {it["_id"]: it["_source"] for it in exported} == documents
    old, new = (send(it.search, "GET", "/dumped")[1]["dumped"] for it in (source, search_node))
    for it in (old, new):
        del it["settings"]["index"]["uuid"], it["settings"]["index"]["creation_date"]
    assert new == old
    hits = send(search_node.search, "GET", "/dumped/_search?size=1000")[1]["hits"]["hits"]
    assert {it["_id"]: it["_source"] for it in hits} == documents


def test_elasticdump_keeps_routing(folder, search_node):
    for name, shards in (("tenants", 3), ("tenants-copy", 2)):
        ok(search_node, "PUT", f"/{name}", {"settings": {"number_of_shards": shards}})
    docs = [{"_id": str(n), "routing": f"t{n % 4}"} for n in range(12)]
    ok(
        search_node,
        "POST",
        "/tenants/_bulk",
        "".join(f'{json.dumps({"index": it})}\n{{"n": 1}}\n' for it in docs),
    )
    url = f"http://{search_node.search}/tenants"
    run(
        folder, "node_modules/.bin/elasticdump", "--quiet", f"--input={url}", f"--output={url}-copy"
    )
    found = ok(search_node, "POST", "/tenants-copy/_mget", {"docs": docs})["docs"]
    assert [{"_id": it["_id"], "routing": it.get("_routing")} for it in found] == docs
