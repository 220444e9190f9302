"""Errors that prevent a start, with etcd's texts if etcd has one.

ConfigError               a setting is invalid, or contradicts another one
  AdvertiseUrlsUnset      ... the one case that etcd reports twice
  NotSupportedYet         the settings are valid, but not supported here
StartError                the settings are valid, but do not fit the machine or the cluster
  AlreadyBootstrapped     ... because an empty member has an ID that has run before
  DiscoveryFailed         ... as found by a discovery service
ShadowedVariable          a flag and its variable are both given
"""

from collections.abc import Sequence


class ConfigError(Exception):
    """`str()` is the error. `advice`, if any, says how to correct it, which etcd's text does not."""

    def __init__(self, text: str, advice: str = "") -> None:
        super().__init__(text)
        self.advice = advice


class AdvertiseUrlsUnset(ConfigError):
    def __init__(self) -> None:
        super().__init__("--advertise-client-urls is required when --listen-client-urls is set explicitly")


class NotSupportedYet(ConfigError):
    pass


class StartError(Exception):
    """`str()` is the error."""


class AlreadyBootstrapped(StartError):
    def __init__(self, member_id: int) -> None:
        super().__init__(f"member {member_id:x} has already been bootstrapped")
        self.member_id = member_id


class DiscoveryFailed(StartError):
    """`reason` is the result of the discovery; `token` is the token as the user wrote it."""

    def __init__(self, reason: str, *, token: str) -> None:
        super().__init__(f"failed to join discovery cluster ({reason})")
        self.reason = reason
        self.token = token


class ShadowedVariable(Exception):
    """`name` is the first variable whose flag is also given, `flags` are all such flags."""

    def __init__(self, name: str, flags: Sequence[str]) -> None:
        super().__init__(f"{name} is shadowed by its command-line flag")
        self.name = name
        self.flags = flags
