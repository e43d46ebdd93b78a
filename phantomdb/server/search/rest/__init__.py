"""The HTTP API: logins, routes and replies."""
