"""Functions, procedures and triggers: their descriptors, changes and dependents."""
