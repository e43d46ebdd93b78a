"""Every page in headless Chromium, wide and at 360 px, on healthy and on troubled clusters.

`ci/setup --browser` installs Chromium. With `PHANTOM_SCREENSHOTS=DIR`, each page is saved there.
"""

import os
import shutil
from contextlib import closing

import pytest
from kit.cluster.availability import get
from kit.cluster.console import MARKUP, PAGES, details, fetch, furnish, lock_wait, operations
from kit.cluster.members import wait_state, wait_voters
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.sharding.rebalancing import wait_moved, wait_moving, wait_status
from playwright.sync_api import expect, sync_playwright

from phantomdb.client.admin import Admin
from phantomdb.server.console.figures import FIGURES

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

SCREENSHOTS = os.environ.get("PHANTOM_SCREENSHOTS")
WAIT_MS = 60_000
#: The elements that reach beyond the window, or whose content does not fit into them.
CUT_OFF = """() => [...document.querySelectorAll("body *:not(svg *)")]
    .filter(it => it.getBoundingClientRect().right > document.documentElement.clientWidth + 0.5
        || (it.clientWidth && it.scrollWidth > it.clientWidth + 1))
    .map(it => it.outerHTML.slice(0, 120))"""


@pytest.fixture(scope="module")
def browser():
    program = shutil.which("chromium") or shutil.which("chromium-browser")
    assert program, "Chromium is missing: run ci/setup --browser"
    with sync_playwright() as it, closing(it.chromium.launch(executable_path=program)) as opened:
        yield opened


@pytest.fixture
def tab(browser):
    """Give a page. Errors of scripts and of the security policy, and dialogs, fail the test."""
    with closing(browser.new_context()) as context:
        context.set_default_timeout(WAIT_MS)
        page, faults = context.new_page(), []
        page.on("pageerror", lambda error: faults.append(error.message))
        page.on("dialog", lambda dialog: (faults.append(dialog.message), dialog.dismiss()))
        page.on("console", lambda it: "net::ERR" in it.text or faults.append(it.text))
        yield page
        assert not faults


def visit_all(tab, node, scene, paths):
    """Open every page, check its layout, and return its text by name."""
    texts, requested = {}, []
    tab.on("request", note := lambda request: requested.append(request.url))
    for page in PAGES:
        assert tab.goto(f"http://{node.admin}/ui/{paths.get(page, page)}").status == 200
        for width in (360, 910, 1280):
            tab.set_viewport_size({"width": width, "height": 800})
            assert not tab.evaluate(CUT_OFF), (page, width)
            if SCREENSHOTS and width != 910:
                name = f"{scene}-{page or 'overview'}-{width}.png"
                tab.screenshot(path=f"{SCREENSHOTS}/{name}", full_page=True)
        assert (tab.locator("script").count(), tab.locator("main img").count()) == (1, 0)
        texts[page] = tab.inner_text("main")
    tab.remove_listener("request", note)
    assert all(url.startswith(f"http://{node.admin}/ui/") for url in requested)
    return texts


def test_every_page_of_one_node(tab, furnished):
    with lock_wait(furnished), operations(furnished):
        texts = visit_all(tab, furnished, "one", details(furnished))
    assert all("<script>" in texts[page] for page in ("tables", "shards"))
    marked = ("tables", "table", "statements", "statement", "sessions", "sagas", "backups")
    assert all(MARKUP in texts[page] for page in marked)


def test_a_button_ends_the_session_that_blocks_another(browser, furnished):
    with closing(browser.new_page()) as page, lock_wait(furnished) as holder:
        page.goto(f"http://{furnished.admin}/ui/sessions")
        button, questions = page.locator(f'button[data-pid="{holder}"]'), []
        page.once("dialog", lambda dialog: dialog.dismiss())
        button.click()
        assert f"for {holder}" in fetch(furnished, "/ui/sessions")[1]
        page.on("dialog", lambda dialog: (questions.append(dialog.message), dialog.accept()))
        button.click()
        expect(page.locator("main")).to_contain_text("No statement is running", timeout=WAIT_MS)
        assert questions == [f"Roll back and close session {holder}?"]


def test_the_history_of_a_dead_node_is_shown_after_a_restart_of_the_others(tab, tmp_path):
    with running_cluster(tmp_path) as cluster:
        first, second, dead = cluster.nodes
        with session(dead) as db:

            def is_saved():
                db.execute("SELECT pg_sleep(0.2)")
                blocks = get(first, "/v1/trends")["blocks"]
                return {it["node"] for it in blocks} == {"n1", "n2", "n3"}

            wait_until(first, "the others have saved figures", is_saved, seconds=300)
        for node in cluster.nodes:
            node.kill()
        for node in first, second:
            node.start()
        for node in first, second:
            node.wait_ready()
        assert "peak on n3" in visit_all(tab, first, "night", {})["history"]
        for page, figures in FIGURES.items():
            tab.goto(f"http://{first.admin}/ui/{page}")
            for link in "n3", "week":
                tab.get_by_role("link", name=link, exact=True).click()
                expect(tab.locator(".tabs [aria-current]", has_text=link)).to_be_visible(
                    timeout=WAIT_MS
                )
                expect(tab.locator(".line")).to_have_text(["n3"] * len(figures), timeout=WAIT_MS)


def test_every_page_of_five_nodes_that_rebalance_and_then_fail(tab, tmp_path):
    with running_cluster(tmp_path, nodes=4, serves_resp=True, serves_search=True) as cluster:
        first = cluster.nodes[0]
        furnish(first, shards=32)
        paths = details(first)
        with session(first) as db:
            db.execute("SELECT citus_rebalance_stop()")
        fifth = cluster.add("--labels", "zone=b")
        wait_status(first, "n5 is up", lambda it: it["nodes"][-1]["condition"] == "up")

        # The target freezes, so that the job lasts.
        Admin(first.admin).ask("POST", "/v1/rebalance")
        fifth.pause()
        wait_moving(first)
        tab.goto(f"http://{first.admin}/ui/shards")
        expect(tab.locator(".cells .arriving, .cells .planned").first).to_be_visible(
            timeout=WAIT_MS
        )
        texts = visit_all(tab, first, "moving", paths)
        assert "below the mean" in texts["balancing"]
        fifth.resume()
        wait_moved(first, cluster.nodes)

        # An open page follows the cluster by itself.
        asked, second, third = wait_voters(cluster.nodes, 3)
        tab.goto(f"http://{asked.admin}/ui/shards")
        expect(tab.locator("main > header .badge")).to_have_text("Cluster healthy", timeout=WAIT_MS)
        second.kill()
        expect(tab.locator(".cells .down").first).to_be_visible(timeout=WAIT_MS)
        wait_until(asked, "one problem", lambda: "1 problem" in fetch(asked, "/ui/nodes")[1])
        texts = visit_all(tab, asked, "dead", paths)
        assert "3 problems" in texts[""], "it also counts the stuck saga and the missing backup"
        assert "Survives\n0" in texts["replication"]
        assert all(f"{second.name} is unreachable" in text for text in texts.values())
        assert f"phantomdb node remove {second.name} --address {asked.admin}" in texts["nodes"]

        third.kill()
        wait_state([asked], third, "unreachable")
        wait_until(asked, "no quorum", lambda: "has no quorum" in fetch(asked, "/ui")[1])
        texts = visit_all(tab, asked, "minority", paths)
        assert all(f"phantomdb start --name {third.name}" in text for text in texts.values())
        assert all("<script>" in texts[page] for page in ("tables", "shards"))
        assert "needs a majority" in texts["backups"]

        asked.kill()
        expect(tab.locator(".stale")).to_be_visible(timeout=WAIT_MS)
        for node in cluster.nodes:
            assert "Traceback" not in node.log.read_text()
            if node.is_running:
                node.kill()
