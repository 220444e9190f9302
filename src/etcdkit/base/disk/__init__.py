"""Files and folders: privacy, crash safety and free space."""
