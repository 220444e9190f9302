"""Refuses an unknown ETCD_* variable that is a near spelling of a protecting flag, unless that flag is set.

Other unknown variables only get a warning, because clients, images and Kubernetes' services use the same prefix. So a
near spelling must be more alike than that of a key in a configuration file, and have no word of another meaning.
"""

import difflib
from collections.abc import Mapping
from typing import Final

from etcdkit.embed.settings.errors import ConfigError
from etcdkit.embed.settings.file_keys import KEYS, find_meant_keys
from etcdkit.embed.settings.flag_table import BY_NAME, ServerFlag
from etcdkit.embed.settings.flags import ParsedServerFlags
from etcdkit.embed.settings.protection import PROTECTING_FLAGS, is_turned_on
from etcdkit.embed.settings.variables import PREFIX

# It includes ETCD_TRUSTED_CA, but not a client's ETCD_CA_FILE.
_LIKENESS_MIN: Final = 0.8
# Bitnami's scripts read the last one, and each variable also with the suffix _FILE.
_READ: Final = (*(flag.variable for flag in BY_NAME.values()), "ETCD_ROOT_PASSWORD")
_KNOWN: Final = frozenset(variable + suffix for variable in _READ for suffix in ("", "_FILE"))
_LETTERS: Final = [name.replace("-", "") for name in PROTECTING_FLAGS]


def refuse_misspelled_protection(settings: ParsedServerFlags, environment: Mapping[str, str]) -> None:
    """Raise ConfigError. `settings` are those that count: of the file, or else of the flags and variables."""
    for variable, text in sorted(environment.items()):
        if not text or variable in _KNOWN or not variable.startswith(PREFIX):
            continue
        flag = _find_meant_flag(variable.removeprefix(PREFIX).lower().replace("_", "-"))
        if flag and flag.name not in settings.values and is_turned_on(flag, text):
            right = flag.variable if flag.name in BY_NAME else f"the key {flag.name} in a configuration file"
            raise ConfigError(
                f"unknown variable {variable} looks like {flag.name}, which restricts access and is not set",
                f"set {right}, or remove {variable}",
            )


def _find_meant_flag(name: str) -> ServerFlag | None:
    # This first search is the quick one: a pod can have thousands of variables.
    alike = difflib.get_close_matches(name.replace("-", ""), _LETTERS, len(_LETTERS), _LIKENESS_MIN)
    if not alike:
        return None
    # ETCD_CLIENT_CERT and ETCD_CLIENT_CERT_PATH lack the word FILE, and not AUTH.
    of_file = f"{name.removesuffix('-path')}-file"
    keys = [of_file] if of_file in BY_NAME else find_meant_keys(name)
    return next((KEYS[key] for key in keys if KEYS[key].name.replace("-", "") in alike), None)
