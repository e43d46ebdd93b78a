"""DUMP and RESTORE, in the format of Redis 7.0, so that keys move between it and PhantomDB."""
