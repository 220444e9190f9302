"""Reads settings from ETCD_* variables, for flags that were not given on the command line.

If a variable and its flag are both given, the start fails, because one of them must be a mistake. A variable without a
flag causes a warning; but see `misspelled`. An empty variable counts as not set.

Upstream: pkg/flags.SetFlagsFromEnv.
"""

import logging
from collections.abc import Mapping
from typing import Final

from etcdkit.base.display.passwords import hide_password
from etcdkit.base.go.text import quote_text
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.settings.errors import ConfigError, ShadowedVariable
from etcdkit.embed.settings.flag_table import BY_NAME
from etcdkit.embed.settings.flags import ParsedServerFlags, choices_text

PREFIX: Final = "ETCD_"
CONFIG_FILE_VARIABLE: Final = "ETCD_CONFIG_FILE"
# Their flags exit without a start. Container images set the first one to describe their content.
SPECIAL_VARIABLES: Final = ("ETCD_VERSION", "ETCD_CHECK")


def add_variables(parsed: ParsedServerFlags, environment: Mapping[str, str], log: logging.Logger) -> None:
    """Add the variables' settings to `parsed`. Raise ShadowedVariable or ConfigError."""
    variables = dict(environment)
    for variable in filter(variables.get, SPECIAL_VARIABLES):
        log_warn(log, "cannot set special environment variable", key=variable, value=variables.pop(variable))
    given = {BY_NAME[name].variable: name for name in parsed.values}
    used: set[str] = set()
    fault: ConfigError | None = None
    for name in sorted(BY_NAME):
        flag = BY_NAME[name]
        text = variables.get(flag.variable, "")
        if not text or flag.variable in given:
            continue
        used.add(flag.variable)
        try:
            parsed.set(flag, text)
        except ValueError as error:
            fault = ConfigError(f"invalid value {quote_text(text)} for {flag.variable}: {error}", choices_text(flag))
            continue
        shown = hide_password(flag.variable, text)
        log_info(log, "recognized and used environment variable", variable_name=flag.variable, variable_value=shown)
    _check_others(variables, given=given, used=used, log=log)
    if fault:
        raise fault


def _check_others(
    variables: Mapping[str, str], *, given: Mapping[str, str], used: set[str], log: logging.Logger
) -> None:
    """Raise ShadowedVariable; warn of unknown variables. `given` maps variables to flags of the command line."""
    for variable in variables:
        if variable in given:
            raise ShadowedVariable(variable, [f"--{flag}" for name, flag in given.items() if name in variables])
        if variable.startswith(PREFIX) and variable not in used:
            # Upstream logs the value, too. It may be the secret of another program, such as ETCD_S3_SECRET_KEY.
            log_warn(log, "unrecognized environment variable", environment_variable=variable)
