"""The differences between etcd 3.5, 3.6 and 3.7: one table, with a row for each version.

A member or a command behaves as one of these versions (`--behave-as`), and keeps it while it runs. Code asks the row
about one difference (`behavior.has_v2_api`) and never compares versions.

The defaults of the fields are the row of 3.5. Each later row lists what its version changed.
"""

# Annotations are not postponed here: NamedTuple would compile each one, at every start of etcdctl.
from typing import Final, NamedTuple

from etcdkit.base.errors import FAILED_PRECONDITION, UNAVAILABLE
from etcdkit.base.version import VERSION

# The value of --behave-as that follows the data directory, else the cluster that is joined.
AUTO: Final = "auto"


# Not a dataclass: etcdctl must start fast, and that module is slow to import.
class Behavior(NamedTuple):
    """What etcd of one minor version does, where the versions differ."""

    name: str = "3.5"
    version: str = VERSION  # reported to clients and peers

    # The cluster and its files
    has_v2_api: bool = True
    publishes_by_v2: bool = True  # attributes and the cluster version are proposed as v2 requests, which 3.4 needs
    has_storage_version: bool = False  # in the bucket meta, and in /version
    keeps_restored_version: bool = False  # a restored cluster has the snapshot's version without a new entry
    stores_all_checkpoints: bool = False  # of leases, in a cluster of this version, even without the flag
    lowers_version_first: bool = False  # a downgrade lowers the cluster version before the members are replaced
    refuses_needless_cancel: bool = True  # `downgrade cancel` without a downgrade
    has_short_downgrade_version: bool = False  # 3.6 instead of 3.6.0 in DowngradeResponse

    # Flags and their defaults
    snapshot_count: int = 100_000
    discovery_fallback: str = "proxy"
    refuses_both_flag_names: bool = False  # --experimental-x together with --x

    # What clients see
    not_capable_code: int = UNAVAILABLE  # of the errors for a learner, for a replay, and for an unknown cluster version
    checks_sort_order: bool = False
    checks_txn_in_order: bool = False  # else all puts before all ranges; it decides which error a Txn gets
    checks_lease_first: bool = False  # in a put of a Txn; else whether its key exists
    keys_only_drops_lease: bool = False  # unless the sort target is the value
    checks_client_api_version: bool = False
    needs_utf8_names: bool = False  # of users and roles
    translates_maintenance_errors: bool = False  # else those of authentication have the code Unknown
    shows_root_permission: bool = False  # RoleGet of root: all keys, even if fewer were granted
    is_auth_status_public: bool = False
    checks_token_issue_time: bool = True  # a JSON Web Token whose `iat` is in the future is refused
    hashes_all_compactions: bool = False  # else only with CompactHashCheck; HashKV at their revisions returns these
    # grpc-gateway v2: an error has `code` and `message`, but no `error`. An unknown path or HTTP method gets 404 or 501
    # as JSON, instead of 404 or 405 as text. base64 may also be URL-safe or unpadded.
    has_gateway_v2: bool = False
    has_feature_metrics: bool = False  # also those of known peers, of the time of ranges, of the network's bytes
    has_request_metrics: bool = False  # the time of requests, and of sending watch events

    # Output of etcdctl and etcdutl
    prints_storage_details: bool = False  # in `endpoint status`, `endpoint hashkv`, `snapshot save` and `status`
    prints_zero_revision: bool = True  # in a header of the fields format
    prints_hex_fields: bool = False  # --hex applies to ids in the fields format
    prints_delete_as_hex: bool = False  # the byte 0x7F in the fields format
    prints_defrag_time: bool = False
    prints_added_learner: bool = False  # `member add` says "as learner"
    prints_root_permissions: bool = False  # `role get root` shows all keys, even if the member sends no permissions
    hex_client_urls_name: str = "clientURLS"  # in `member list -w json --hex`
    has_hex_member_json: bool = False  # --hex applies to the JSON of all member commands, and changes only the ids
    prints_cancel_reason: bool = False  # in `watch -w json`
    prints_null_events: bool = False  # there, instead of an empty list
    alarm_line_end: str = " "
    draws_box_tables: bool = False  # with box-drawing characters, and without wrapping
    counts_live_keys: bool = False  # `snapshot status` counts keys that exist, not the records of all buckets
    passes_api_variable: bool = False  # commands under `lock` and `watch` inherit ETCDCTL_API
    range_delete_pause_seconds: int = 0  # of `del KEY END` without --range
    lock_timeout_seconds: float | None = None  # the default of etcdutl's --timeout

    @property
    def cluster_version(self) -> str:
        """The version of a cluster of such members, like 3.5.0."""
        return f"{self.name}.0"


V3_5: Final = Behavior()

V3_6: Final = V3_5._replace(
    name="3.6",
    version="3.6.18",
    # The cluster and its files
    has_v2_api=False,
    publishes_by_v2=False,
    has_storage_version=True,
    keeps_restored_version=True,
    stores_all_checkpoints=True,
    lowers_version_first=True,
    refuses_needless_cancel=False,
    has_short_downgrade_version=True,
    # Flags and their defaults
    snapshot_count=10_000,
    discovery_fallback="exit",
    refuses_both_flag_names=True,
    # What clients see
    not_capable_code=FAILED_PRECONDITION,
    checks_sort_order=True,
    checks_txn_in_order=True,
    checks_client_api_version=True,
    translates_maintenance_errors=True,
    shows_root_permission=True,
    checks_token_issue_time=False,
    hashes_all_compactions=True,
    has_gateway_v2=True,
    has_feature_metrics=True,
    # Output of etcdctl and etcdutl
    passes_api_variable=True,
    prints_storage_details=True,
    prints_zero_revision=False,
    prints_hex_fields=True,
    prints_delete_as_hex=True,
    prints_defrag_time=True,
    prints_added_learner=True,
    prints_root_permissions=True,
    hex_client_urls_name="clientURLs",
    counts_live_keys=True,
    range_delete_pause_seconds=2,
)

V3_7: Final = V3_6._replace(
    name="3.7",
    version="3.7.5",
    # The cluster and its files
    # Flags and their defaults
    # What clients see
    checks_lease_first=True,
    keys_only_drops_lease=True,
    needs_utf8_names=True,
    is_auth_status_public=True,
    has_request_metrics=True,
    # Output of etcdctl and etcdutl
    has_hex_member_json=True,
    prints_cancel_reason=True,
    prints_null_events=True,
    alarm_line_end="",
    draws_box_tables=True,
    lock_timeout_seconds=10.0,
)

# By name, the oldest first.
BEHAVIORS: Final = frozendict({behavior.name: behavior for behavior in (V3_5, V3_6, V3_7)})
BEHAVE_AS_CHOICES: Final = (AUTO, *BEHAVIORS)
