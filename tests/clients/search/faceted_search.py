"""elasticsearch-dsl saves posts through an index template, and FacetedSearch narrows them down."""

import sys
from datetime import UTC, datetime

import elasticsearch_dsl as dsl

client = dsl.connections.create_connection(hosts=sys.argv[1], request_timeout=60, max_retries=0)


class Post(dsl.Document):
    title = dsl.Text()
    tags = dsl.Keyword(multi=True)
    words = dsl.Integer()
    published = dsl.Date()

    class Index:
        name = "posts"


class PostSearch(dsl.FacetedSearch):
    index = "posts"
    doc_types = (Post,)
    fields = ("title^2", "tags")
    facets = {  # noqa: RUF012
        "tags": dsl.TermsFacet(field="tags"),
        "months": dsl.DateHistogramFacet(field="published", calendar_interval="month"),
        "length": dsl.RangeFacet(
            field="words", ranges=[("short", (None, 500)), ("long", (500, None))]
        ),
    }


Post._index.as_template("posts", "posts-*").save()
client.indices.create(index="posts-1", aliases={"posts": {}})
for title, tags, words, month in [
    ("Owls at night", ["birds", "night"], 300, 1),
    ("Counting owls", ["birds"], 900, 3),
    ("Owls and bats", ["night"], 700, 3),
    ("Foxes", ["night"], 100, 4),
]:
    at = datetime(2024, month, 9, tzinfo=UTC)
    Post(title=title, tags=tags, words=words, published=at).save()

reply = PostSearch("owls", {"tags": "birds"}, sort=["-words"]).execute()
assert [it.title for it in reply] == ["Counting owls", "Owls at night"]
assert list(reply[1].meta.highlight.title) == ["<em>Owls</em> at night"]
assert list(reply.facets.tags) == [("birds", 2, True), ("night", 2, False)]
assert list(reply.facets.length) == [("short", 1, False), ("long", 1, False)]
assert [(at.month, count) for at, count, _ in reply.facets.months] == [(1, 1), (2, 0), (3, 1)]

march = reply.facets.months[2][0]
reply = PostSearch(filters={"months": march, "length": "long"}, sort=["words"]).execute()
assert [it.title for it in reply] == ["Owls and bats", "Counting owls"]
