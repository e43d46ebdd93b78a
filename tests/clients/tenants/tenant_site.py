"""A site with a schema for each tenant. It retries nothing.

Takes a port and the number of tenants. It prints a line once they exist, and sends requests until
its input ends. Then it checks each tenant's rows, and prints their counts as JSON.
"""

import json
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import django
from django.conf import settings

SERVER = {"HOST": "127.0.0.1", "PORT": sys.argv[1], "USER": "postgres", "NAME": "postgres"}
TENANTS = [f"tenant{number}" for number in range(int(sys.argv[2]))]
WRITERS = 4
settings.configure(
    DATABASES={"default": {"ENGINE": "django_tenants.postgresql_backend", **SERVER}},
    DATABASE_ROUTERS=["django_tenants.routers.TenantSyncRouter"],
    SHARED_APPS=["django_tenants", "django.contrib.contenttypes", "customers"],
    TENANT_APPS=["notes"],
    INSTALLED_APPS=["django_tenants", "django.contrib.contenttypes", "customers", "notes"],
    TENANT_MODEL="customers.Customer",
    TENANT_DOMAIN_MODEL="customers.Domain",
    MIDDLEWARE=["django_tenants.middleware.main.TenantMainMiddleware"],
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=TENANTS,
    DEBUG_PROPAGATE_EXCEPTIONS=True,
)
django.setup()

# ruff: noqa: E402  # Django must be set up first.
from customers.models import Customer, Domain
from django.core.management import call_command
from django.db import transaction
from django.db.models import F
from django.http import JsonResponse
from django.test import Client
from django.urls import path
from django_tenants.utils import schema_context
from notes.models import Author, Note


@transaction.atomic
def add_note(request):
    author, _ = Author.objects.get_or_create(name=request.tenant.schema_name)
    Note.objects.create(author=author, text=request.POST["text"])
    Author.objects.filter(pk=author.pk).update(written=F("written") + 1)
    return JsonResponse({"notes": Note.objects.filter(author__name=author.name).count()})


urlpatterns = [path("notes", add_note)]


def write(tenants, is_stopped):
    """Add notes to some tenants in turn, and return their counts."""
    client, sent = Client(), Counter()
    while not is_stopped.is_set():
        for tenant in tenants:
            reply = client.post("/notes", {"text": "note"}, headers={"host": tenant})
            sent[tenant] += 1
            assert reply.json() == {"notes": sent[tenant]}
            is_stopped.wait(0.1)
    return sent


def main():
    call_command("makemigrations", "customers", "notes", verbosity=0)
    call_command("migrate_schemas", shared=True, verbosity=0)
    for tenant in TENANTS:
        customer = Customer(schema_name=tenant)
        customer.save(verbosity=0)
        Domain.objects.create(domain=tenant, tenant=customer)

    is_stopped = Event()
    with ThreadPoolExecutor(WRITERS) as threads:
        writers = [threads.submit(write, TENANTS[n::WRITERS], is_stopped) for n in range(WRITERS)]
        print("writing", flush=True)  # noqa: T201
        sys.stdin.read()
        is_stopped.set()

    sent = sum((writer.result() for writer in writers), Counter())
    for tenant in TENANTS:
        with schema_context(tenant):
            assert Note.objects.count() == Author.objects.get(name=tenant).written == sent[tenant]
    json.dump(sent, sys.stdout)


main()
