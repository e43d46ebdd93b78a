"""Its migrations, as `makemigrations` and the manual of django-multitenant have them."""
