"""The app of each tenant."""
