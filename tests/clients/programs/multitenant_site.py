"""django-multitenant distributes its tables, migrates them, and queries by tenant.

Takes the URL of an empty database. It needs Citus's functions, so PostgreSQL alone cannot run it.
"""

import sys
from urllib.parse import urlsplit

import django
from django.conf import settings

URL = urlsplit(sys.argv[1])
SERVER = {"HOST": URL.hostname, "PORT": URL.port, "USER": URL.username, "NAME": URL.path[1:]}
settings.configure(
    DATABASES={"default": {"ENGINE": "django_multitenant.backends.postgresql", **SERVER}},
    INSTALLED_APPS=["django_multitenant", "shop"],
    CITUS_EXTENSION_INSTALLED=True,
    USE_TZ=True,
)
django.setup()

from django.core.management import call_command  # noqa: E402  # Django must be set up first.
from django.db import IntegrityError, connection  # noqa: E402  # As above.
from django.db.models import F, Sum  # noqa: E402  # As above.
from django_multitenant.utils import set_current_tenant, unset_current_tenant  # noqa: E402  # Same.
from shop.models import Country, Product, Purchase, Store  # noqa: E402  # As above.


def rows(sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchall() if cursor.description else None


call_command("migrate", "shop", "0001", verbosity=0)
norway = Country.objects.create(name="Norway")
north, south = (Store.objects.create(name=name, country=norway) for name in ("north", "south"))
rows(f"INSERT INTO shop_product (store_id, name, price) VALUES ({north.id}, 'tea', 3)")
call_command("migrate", verbosity=0)
assert rows("SELECT table_name::text, distribution_column FROM citus_tables ORDER BY 1") == [
    ("shop_country", "<none>"),
    ("shop_product", "store_id"),
    ("shop_purchase", "store_id"),
    ("shop_store", "id"),
]

set_current_tenant(south)
coffee = Product.objects.create(title="coffee", price="4.50")
Purchase.objects.bulk_create([Purchase(product=coffee, amount=amount) for amount in (1, 2)])
assert Product.objects.update(stock=F("stock") - 3) == 1
assert Purchase.objects.aggregate(paid=Sum(F("amount") * F("product__price"))) == {"paid": 13.5}
assert [it.product.stock for it in Purchase.objects.select_related("product")] == [7, 7]

set_current_tenant(north)
assert list(Product.objects.values_list("title", "price", "stock")) == [("tea", 3, 10)]
try:
    Purchase.objects.create(product_id=coffee.id, amount=1)
except IntegrityError:
    pass
else:
    raise AssertionError("a purchase refers to another store's product")

set_current_tenant(south)
assert coffee.delete() == (3, {"shop.Purchase": 2, "shop.Product": 1})
unset_current_tenant()
assert Product.objects.count() == 1
assert norway.delete()[0] == 4
