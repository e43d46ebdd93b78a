"""The space that keys take: measuring it, sweeping, and eviction with its settings."""
