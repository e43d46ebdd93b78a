"""What the admin API leaves to Python: all but health checks. Sockets are the reactor's."""
