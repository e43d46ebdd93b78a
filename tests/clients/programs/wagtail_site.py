"""Wagtail migrates, publishes pages and searches them. Takes the URL of an empty database."""

import sys
from urllib.parse import urlsplit

import django
from django.conf import settings
from django.core.management import call_command

URL = urlsplit(sys.argv[1])
DJANGO = ["auth", "contenttypes", "postgres"]
WAGTAIL = ["users", "documents", "images", "search", "admin"]
settings.configure(
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "HOST": URL.hostname,
            "PORT": URL.port,
            "USER": URL.username,
            "NAME": URL.path[1:],
        }
    },
    INSTALLED_APPS=[
        *(f"wagtail.{name}" for name in WAGTAIL),
        "wagtail",
        "taggit",
        *(f"django.contrib.{name}" for name in DJANGO),
    ],
    WAGTAILSEARCH_BACKENDS={
        "default": {"BACKEND": "wagtail.search.backends.database", "SEARCH_CONFIG": "english"}
    },
    STATIC_URL="/static/",
    SECRET_KEY="only for this script",
    USE_TZ=True,
)
django.setup()
call_command("migrate", verbosity=0)

from wagtail.models import Page  # noqa: E402  # Models need the settings.
from wagtail.search.query import Phrase, PlainText  # noqa: E402  # As above.


def titles(results):
    return [page.title for page in results]


home = Page.objects.get(depth=2)
BREAD, BAKING, CATS = "Baking bread at home", "Bakers who bake and bake", "Cats at the university"
pages = {title: home.add_child(instance=Page(title=title)) for title in (BREAD, BAKING, CATS)}
for page in pages.values():
    page.save_revision().publish()

live = Page.objects.live()
assert titles(live.search("baked")) == [BAKING, BREAD]
assert titles(live.search("universities cat", operator="and")) == [CATS]
assert titles(live.search(Phrase("baking breads"))) == [BREAD]
assert titles(live.search(PlainText("bake") & ~PlainText("bread"))) == [BAKING]
assert titles(live.autocomplete("univ")) == [CATS]
assert live.search("bread cats", operator="or").count() == 2

pages[CATS].title = "Dogs at the university"
pages[CATS].save_revision().publish()
pages[BREAD].delete()
call_command("update_index", verbosity=0)
assert titles(live.search("cats bread dog", operator="or")) == ["Dogs at the university"]
