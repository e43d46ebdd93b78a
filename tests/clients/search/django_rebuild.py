"""django-elasticsearch-dsl indexes a model, and rebuilds the index while it is read."""

import sys
import threading

import django
from django.conf import settings

settings.configure(
    INSTALLED_APPS=["django_elasticsearch_dsl"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    ELASTICSEARCH_DSL={"default": {"hosts": sys.argv[1], "request_timeout": 60, "max_retries": 0}},
)
django.setup()

from django.core.management import call_command  # noqa: E402  # These need the settings.
from django.db import connection, models  # noqa: E402  # As above.
from django_elasticsearch_dsl import Document, fields  # noqa: E402  # As above.
from django_elasticsearch_dsl.registries import registry  # noqa: E402  # As above.
from elasticsearch_dsl.connections import connections  # noqa: E402  # As above.


class Car(models.Model):
    name = models.CharField(max_length=50)
    colour = models.CharField(max_length=50)
    seats = models.IntegerField()

    class Meta:
        app_label = "django_elasticsearch_dsl"

    def __str__(self):
        return self.name


@registry.register_document
class CarDocument(Document):
    colour = fields.KeywordField()

    class Index:
        name = "cars"
        settings = {"number_of_shards": 2}  # noqa: RUF012

    class Django:
        model = Car
        fields = ("name", "seats")


def rebuild(*options):
    call_command("search_index", "--rebuild", "-f", *options)
    # The command renames the index in its process, which would normally end now.
    CarDocument._index._name = "cars"


def count_until(done, counts):
    while not done.is_set():
        try:
            counts.add(CarDocument.search(index="cars").count())
        except Exception as error:  # noqa: BLE001
            counts.add(repr(error))


with connection.schema_editor() as editor:
    editor.create_model(Car)
Car.objects.bulk_create(Car(name=f"model {n}", colour="red", seats=n % 5) for n in range(300))
rebuild()
assert CarDocument.search().count() == 300

# The first rebuild replaces the index by an alias, and the second moves that alias.
client, names = connections.get_connection(), []
for total in (400, 500):
    Car.objects.bulk_create(Car(name="van", colour="blue", seats=9) for _ in range(100))
    done, counts = threading.Event(), set()
    reader = threading.Thread(target=count_until, args=(done, counts), daemon=True)
    reader.start()
    rebuild("--use-alias")
    done.set()
    reader.join()
    assert total - 100 in counts
    assert counts <= {total - 100, total}, counts
    assert CarDocument.search().count() == total
    names += client.indices.get_alias(name="cars")
assert len(set(names)) == 2
assert list(client.indices.get(index="cars*")) == names[1:]

car = Car.objects.create(name="Green Roadster", colour="green", seats=2)
assert list(CarDocument.search().query("match", name="roadster").to_queryset()) == [car]
car.delete()
assert CarDocument.search().filter("term", colour="green").count() == 0
CarDocument.search().filter("term", colour="blue").delete()
assert CarDocument.search().count() == 300
call_command("search_index", "--delete", "-f", "--use-alias")
assert not client.indices.get(index="cars*")
