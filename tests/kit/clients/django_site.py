"""A site of Django's own applications. It has its own process, since settings cannot be reset.

    python django_site.py PORT

It makes its tables by their migrations, uses them, changes them back, and prints what it has seen.
"""

import sys

import django
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.db import IntegrityError, connection, transaction
from django.db.models import Count

settings.configure(
    INSTALLED_APPS=[
        "django.contrib.auth",
        "django.contrib.contenttypes",
        "django.contrib.sessions",
    ],
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "HOST": "127.0.0.1",
            "PORT": sys.argv[1],
            "USER": "postgres",
            "NAME": "postgres",
        }
    },
    USE_TZ=True,
    PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"],
)
django.setup()

User, Group, Permission = map(apps.get_model, ["auth.User", "auth.Group", "auth.Permission"])

seen: list[object] = []
call_command("migrate", verbosity=0)
ann = User.objects.create_user("ann", password="secret")
User.objects.bulk_create([User(username=f"user {number}") for number in range(20)])
readers = Group.objects.create(name="readers")
readers.permissions.set(Permission.objects.filter(codename__startswith="view"))
ann.groups.add(readers)
with transaction.atomic():
    locked = User.objects.select_for_update().get(username="ann")
    locked.first_name = "Ann"
    locked.save()
    try:
        with transaction.atomic():
            User.objects.create(username="ann")
    except IntegrityError:
        seen.append("once")
seen.append(ann.has_perm("auth.view_user"))
seen.append(User.objects.filter(groups__name="readers").get().first_name)
seen.append(list(Group.objects.annotate(users=Count("user")).values_list("name", "users")))
tables = connection.introspection.table_names()
seen.append(sorted(name for name in tables if name.startswith(("auth", "django"))))
seen.append(User.objects.filter(username__startswith="user").delete())
ann.delete()
seen.append((User.objects.count(), Group.objects.get().user_set.count()))
for application in ("auth", "contenttypes", "sessions"):
    call_command("migrate", application, "zero", verbosity=0)
connection.cursor().execute("DROP TABLE django_migrations")
sys.stdout.write("\n".join(map(str, seen)))
