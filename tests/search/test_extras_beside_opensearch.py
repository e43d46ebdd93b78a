"""Shingles, languages, `half_float`, `date_nanos` and nested sorts give OpenSearch's replies."""

import random
import re

import pytest
from kit.search import extras as search_extras
from kit.search.indexes import ok, send
from kit.search.replies import differences

from phantomdb.server.search.analysis.light_stemmers import LIGHT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]
LETTERS = "aaeeiioouubcdfghlmnnrrssttxzqyäöüßàáâãçèéêîíóõôùû"


@pytest.fixture(scope="module")
def servers(search_node, plain_opensearch):
    for server in (search_node, plain_opensearch):
        search_extras.create(server, "extras")
    return search_node, plain_opensearch


def tokens(server, analyzer, text):
    found = ok(server, "POST", "/extras/_analyze", {"analyzer": analyzer, "text": text})["tokens"]
    return {
        (text[it["start_offset"] : it["end_offset"]], it["token"], it["position"]) for it in found
    }


def test_searches_have_equal_replies(servers):
    found = []
    for body in search_extras.BODIES:
        (status, ours), (wanted, theirs) = (
            send(it.search, "POST", "/extras/_search", body | {"_source": False}) for it in servers
        )
        if status != wanted:
            found.append(f"{body}: {status} {ours.get('error')} != {wanted} {theirs.get('error')}")
        elif status == 200 and (own := list(differences(ours, theirs))):
            found.append(f"{body}: {own[:3]}")
    assert not found, "\n".join(found)


@pytest.mark.parametrize("analyzer", search_extras.SHINGLES)
def test_shingles_are_equal(servers, analyzer):
    draw = random.Random(1)
    for _ in range(60):
        text = " ".join(draw.choices(["the", "of", "red", "fox"], k=draw.randint(1, 8)))
        assert tokens(servers[0], analyzer, text) == tokens(servers[1], analyzer, text), text


@pytest.mark.parametrize("language", search_extras.LANGUAGES)
def test_drawn_words_have_equal_stems(servers, language):
    patterns = [rule["edit"]["pattern"] for stage in LIGHT[language]["stages"] for rule in stage]
    endings = [*re.findall(r"[^\W\d]+", " ".join(patterns)), "s", "e", "es", "a", "x", "is"]
    draw = random.Random(1)

    def word():
        start = draw.choice(["", "", "", "", "l'", "Dell'", "qu'"])
        letters = draw.choices(LETTERS, k=draw.randint(0, 6))
        return "".join([start, *letters, *draw.choices(endings, k=draw.randint(0, 2))])

    for _ in range(8):
        text = " ".join(word() for _ in range(4_000))
        ours, theirs = (tokens(it, language, text) for it in servers)
        assert (sorted(ours - theirs)[:12], sorted(theirs - ours)[:12]) == ([], [])
