"""What the admin door leaves to Python: all but health checks. Sockets are the reactor's."""
