"""Decides whether the v2 API is served, and whether v3 authentication closes it.

Apart from `v2_api`, because each start needs it, and must not import the web framework for it.
"""

from etcdkit.base.log import log_warn
from etcdkit.embed.settings.config import V2_NOT_YET, Config
from etcdkit.server.server import Server
from etcdkit.state.v2store.user_content import AUTH_ENABLED


def warn_of_hidden_v2(server: Server, config: Config) -> None:
    """Warn if a default keeps clients from their v2 keys. Call it after the replay."""
    if not (_is_v2_possible(config) and server.state.v2store.has_had_keys):
        return
    rest = "the v2 API, which has been used; set --enable-v2 to true or false"
    if not is_v2_served(config):
        log_warn(server.log, f"--initial-root-password-file turns off {rest}")
    elif is_v2_closed(server, config):
        log_warn(server.log, f"v3 authentication closes {rest}")


def is_v2_served(config: Config) -> bool:
    return _is_v2_possible(config) and (config.is_enable_v2_given or not config.initial_root_password_file)


def _is_v2_possible(config: Config) -> bool:
    return config.enable_v2 and config.v2_deprecation == V2_NOT_YET and config.behavior.has_v2_api


def is_v2_closed(server: Server, config: Config) -> bool:
    """Return whether only v3 has authentication, and etcd with the same flags would serve no v2 API."""
    if not server.auth.is_enabled or config.is_enable_v2_given:
        return False
    return server.state.v2store.find_value(AUTH_ENABLED) != "true"
