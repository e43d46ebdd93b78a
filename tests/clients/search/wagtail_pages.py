"""Wagtail indexes pages with its Elasticsearch backend, rebuilds the index, and searches it."""

import sys

import django
from django.conf import settings

BACKEND = {
    "BACKEND": "wagtail.search.backends.elasticsearch8",
    "URLS": [sys.argv[1]],
    "TIMEOUT": 60,
    "ATOMIC_REBUILD": True,
}
settings.configure(
    INSTALLED_APPS=[
        *("django.contrib.auth", "django.contrib.contenttypes", "taggit"),
        *("wagtail", "wagtail.admin", "wagtail.users", "wagtail.search", "wagtail.documents"),
    ],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    WAGTAILSEARCH_BACKENDS={"default": BACKEND},
    SECRET_KEY="none",
    STATIC_URL="/static/",
    USE_TZ=True,
)
django.setup()

from django.core.management import call_command  # noqa: E402  # These need the settings.
from wagtail.documents.models import Document  # noqa: E402  # As above.
from wagtail.models import Page  # noqa: E402  # As above.
from wagtail.search.backends import get_search_backend  # noqa: E402  # As above.
from wagtail.search.query import Fuzzy, Phrase  # noqa: E402  # As above.


def titles(results):
    return [it.title for it in results]


call_command("migrate", verbosity=0)
backend, home = get_search_backend(), Page.objects.get(depth=2)
call_command("update_index", verbosity=0)
for title, is_live in [
    ("Barn owls", True),
    ("The owls of the old barn", True),
    ("Café culture", True),
    ("Owls, a draft", False),
]:
    home.add_child(instance=Page(title=title, live=is_live))
for n in range(120):
    home.add_child(instance=Page(title=f"Minutes {n}"))
Document.objects.create(title="Annual report", file="report.pdf").tags.add("finance")
Document.objects.create(title="Field notes", file="notes.pdf").tags.add("birds")
# The second rebuild moves the alias to a new index, and deletes the first.
call_command("update_index", verbosity=0)

live = Page.objects.live()
assert titles(live.search("owls")) == ["Barn owls", "The owls of the old barn"]
assert titles(live.search(Phrase("barn owls"))) == ["Barn owls"]
assert titles(live.search(Fuzzy("cultrue"))) == ["Café culture"]
assert titles(live.autocomplete("caf")) == ["Café culture"]
assert titles(live.order_by("-title").search("barn", order_by_relevance=False))[-1] == "Barn owls"
assert Page.objects.search("owls").count() == 3
assert dict(Page.objects.search("owls").facet("depth")) == {3: 3}
assert len(list(live.search("minutes"))) == 120
assert titles(backend.search("birds", Document)) == ["Field notes"]

page = Page.objects.get(title="Café culture")
page.title = "Tea rooms"
page.save()
assert titles(live.search("tea")) == ["Tea rooms"]
page.delete()
assert live.search("tea").count() == 0
