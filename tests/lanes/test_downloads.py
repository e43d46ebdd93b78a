"""Test files run in parallel, and share what they download."""

import threading
from concurrent.futures import ThreadPoolExecutor

from kit.search import opensearch


def test_a_file_is_not_read_while_another_worker_downloads_it(tmp_path, monkeypatch):
    has_begun, has_been_read = threading.Event(), threading.Event()

    def install(*_, **__):
        file = tmp_path / "library-1.jar"
        file.write_text("half")
        has_begun.set()
        has_been_read.wait(0.2)
        file.write_text("whole")

    monkeypatch.setattr(opensearch, "_CACHE", tmp_path)
    monkeypatch.setattr(opensearch, "install", install)
    with ThreadPoolExecutor() as pool:
        first = pool.submit(opensearch.download, "group:library:1")
        assert has_begun.wait(30)
        text = opensearch.download("group:library:1").read_text()
        has_been_read.set()
    assert text == first.result().read_text() == "whole"
