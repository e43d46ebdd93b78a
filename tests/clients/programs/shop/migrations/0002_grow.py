"""Changes distributed tables that have rows."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("shop", "0001_initial"),)
    operations = (
        migrations.AlterField("Product", "id", models.BigAutoField(primary_key=True)),
        migrations.RenameField("Product", "name", "title"),
        migrations.AlterField("Product", "title", models.CharField(max_length=80, db_index=True)),
        migrations.AlterField(
            "Product", "price", models.DecimalField(max_digits=8, decimal_places=2)
        ),
        migrations.AddField("Product", "stock", models.PositiveIntegerField(default=10)),
        migrations.AlterUniqueTogether("Product", {("store", "title")}),
    )
