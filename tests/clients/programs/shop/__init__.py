"""The Django application of `multitenant_site.py`."""
