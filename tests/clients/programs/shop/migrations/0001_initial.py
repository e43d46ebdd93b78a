"""Creates the tables, adds the tenant to their keys, and distributes them."""

from django.db import migrations, models
from django_multitenant.db.migrations import Distribute
from django_multitenant.fields import TenantForeignKey


def key(kind=models.BigAutoField):
    return "id", kind(primary_key=True)


def store():
    return "store", models.ForeignKey("shop.Store", models.CASCADE)


def keyed_by_store(table):
    return migrations.RunSQL(
        f"ALTER TABLE {table} DROP CONSTRAINT {table}_pkey CASCADE;"
        f"ALTER TABLE {table} ADD CONSTRAINT {table}_pkey PRIMARY KEY (store_id, id)"
    )


class Migration(migrations.Migration):
    operations = (
        migrations.CreateModel("Country", [key(), ("name", models.CharField(max_length=40))]),
        migrations.CreateModel(
            "Store",
            [
                key(),
                ("name", models.CharField(max_length=40)),
                ("country", models.ForeignKey("shop.Country", models.CASCADE)),
            ],
        ),
        migrations.CreateModel(
            "Product",
            [
                key(models.AutoField),
                store(),
                ("name", models.CharField(max_length=40)),
                ("price", models.IntegerField()),
            ],
        ),
        migrations.CreateModel("Purchase", [key(), store(), ("amount", models.IntegerField())]),
        keyed_by_store("shop_product"),
        keyed_by_store("shop_purchase"),
        Distribute("Country", reference=True),
        Distribute("Store"),
        Distribute("Product"),
        Distribute("Purchase"),
        migrations.AddField(
            "Purchase", "product", TenantForeignKey("shop.Product", models.CASCADE)
        ),
    )
