"""Stores are the tenants, and countries are shared."""

from django.db import models
from django_multitenant.fields import TenantForeignKey
from django_multitenant.models import TenantModel


class Country(models.Model):
    id = models.BigAutoField(primary_key=True)
    name = models.CharField(max_length=40)

    def __str__(self):
        return self.name


class Store(TenantModel):
    tenant_id = "id"
    id = models.BigAutoField(primary_key=True)
    name = models.CharField(max_length=40)
    country = models.ForeignKey(Country, models.CASCADE)


class Product(TenantModel):
    tenant_id = "store_id"
    id = models.BigAutoField(primary_key=True)
    store = models.ForeignKey(Store, models.CASCADE)
    title = models.CharField(max_length=80, db_index=True)
    price = models.DecimalField(max_digits=8, decimal_places=2)
    stock = models.PositiveIntegerField(default=10)

    class Meta:
        unique_together = (("store", "title"),)


class Purchase(TenantModel):
    tenant_id = "store_id"
    id = models.BigAutoField(primary_key=True)
    store = models.ForeignKey(Store, models.CASCADE)
    product = TenantForeignKey(Product, models.CASCADE)
    amount = models.IntegerField()
