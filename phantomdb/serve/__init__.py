"""The admin API and metrics. The reactor owns the sockets, and answers health checks itself."""
