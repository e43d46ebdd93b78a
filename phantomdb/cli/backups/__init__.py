"""The commands that rest on the read of changes: `backup`, `restore`, `feed` and `hold`."""
