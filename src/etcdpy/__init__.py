"""The former name of etcdkit. Each module here forwards to its place in `etcdkit`, with a DeprecationWarning."""

import warnings


def _warn_moved(old: str, new: str) -> None:
    """Warn at the line that imports the calling module; Python shows the warning by default if a script does."""
    warnings.warn(f"{old} is deprecated: use {new}", DeprecationWarning, stacklevel=3)
