"""All errors that etcd sends to clients, with their gRPC codes and exact texts.

Go clients compare errors by text, so a text here is an interface. Codes are those of etcd 3.5; for three errors
the server takes the code from `behavior.Behavior.not_capable_code`.

Other failures are not here. Failures of the environment (timeouts, disks) are ordinary exceptions, which are retried or
reported. Our own bugs are `etcdkit.base.invariant.InvariantError`, which stops the member.

Source: api/v3rpc/rpctypes/error.go.
"""

from collections.abc import Iterator
from typing import Final

OK: Final = 0
CANCELED: Final = 1
UNKNOWN: Final = 2
INVALID_ARGUMENT: Final = 3
DEADLINE_EXCEEDED: Final = 4
NOT_FOUND: Final = 5
PERMISSION_DENIED: Final = 7
RESOURCE_EXHAUSTED: Final = 8
FAILED_PRECONDITION: Final = 9
ABORTED: Final = 10
OUT_OF_RANGE: Final = 11
UNIMPLEMENTED: Final = 12
INTERNAL: Final = 13
UNAVAILABLE: Final = 14
DATA_LOSS: Final = 15
UNAUTHENTICATED: Final = 16

# Names as Go prints them; the value of the grpc_code label of the metrics.
CODE_NAMES: Final = frozendict(
    {
        OK: "OK",
        CANCELED: "Canceled",
        UNKNOWN: "Unknown",
        INVALID_ARGUMENT: "InvalidArgument",
        DEADLINE_EXCEEDED: "DeadlineExceeded",
        NOT_FOUND: "NotFound",
        PERMISSION_DENIED: "PermissionDenied",
        RESOURCE_EXHAUSTED: "ResourceExhausted",
        FAILED_PRECONDITION: "FailedPrecondition",
        ABORTED: "Aborted",
        OUT_OF_RANGE: "OutOfRange",
        UNIMPLEMENTED: "Unimplemented",
        INTERNAL: "Internal",
        UNAVAILABLE: "Unavailable",
        DATA_LOSS: "DataLoss",
        UNAUTHENTICATED: "Unauthenticated",
        6: "AlreadyExists",
    }
)


class EtcdError(Exception):
    """An error that a client may see. `code` is the gRPC status, `text` is etcd's own wording."""

    code: int = UNKNOWN
    text: str = "etcdserver: unknown error"
    reason: str = ""  # for people, set by clients: what happened at which endpoint
    is_unsent: bool = False  # set by clients: the request has certainly reached no member

    def __init__(self, text: str | None = None, code: int | None = None) -> None:
        super().__init__(text if text is not None else self.text)
        if text is not None:
            self.text = text
        if code is not None:
            self.code = code

    def __str__(self) -> str:
        return self.text

    def __eq__(self, other: object) -> bool:
        return isinstance(other, EtcdError) and (self.code, self.text) == (other.code, other.text)

    def __hash__(self) -> int:
        return hash((self.code, self.text))

    def __reduce__(self) -> tuple[type[EtcdError], tuple[str, int], dict[str, object]]:
        return type(self), (self.text, self.code), vars(self)


class PossiblyApplied(EtcdError):
    """If the request was a write, it may have been applied, or may still be. Repeat it only if it is idempotent."""


class AuthError(EtcdError):
    """The cluster refuses the caller: the login or the token is not valid, or a permission is missing."""


class InvalidRequest(EtcdError):
    """The request is malformed or exceeds a limit. It was not applied, and would be refused again."""


def classes_with_text(base: type[EtcdError] = EtcdError) -> Iterator[type[EtcdError]]:
    """Yield all loaded subclasses that have a text of their own."""
    for kind in base.__subclasses__():
        if kind.text != base.text:
            yield kind
        yield from classes_with_text(kind)


def unexpected(error: Exception) -> EtcdError:
    """Return the error that a client sees if its request hits a bug of ours."""
    return EtcdError(f"{type(error).__name__}: {error}", INTERNAL)


class EmptyKey(InvalidRequest):
    """A request has an empty key."""

    code = INVALID_ARGUMENT
    text = "etcdserver: key is not provided"


class KeyNotFound(EtcdError):
    """A put that keeps the value or the lease of a key names a key that does not exist."""

    code = INVALID_ARGUMENT
    text = "etcdserver: key not found"


class ValueProvided(InvalidRequest):
    """A put has a value, although it asks to keep the present one."""

    code = INVALID_ARGUMENT
    text = "etcdserver: value is provided"


class LeaseProvided(InvalidRequest):
    """A put has a lease, although it asks to keep the present one."""

    code = INVALID_ARGUMENT
    text = "etcdserver: lease is provided"


class TooManyOps(InvalidRequest):
    """A transaction has more conditions or operations than the member's `--max-txn-ops`."""

    code = INVALID_ARGUMENT
    text = "etcdserver: too many operations in txn request"


class DuplicateKey(InvalidRequest):
    """One branch of a transaction writes the same key twice."""

    code = INVALID_ARGUMENT
    text = "etcdserver: duplicate key given in txn request"


class InvalidClientAPIVersion(InvalidRequest):
    """The API version in the request's metadata is not valid text."""

    code = INVALID_ARGUMENT
    text = "etcdserver: invalid client api version"


class InvalidSortOption(InvalidRequest):
    """A range has an unknown sort order or sort target."""

    code = INVALID_ARGUMENT
    text = "etcdserver: invalid sort option"


class Compacted(EtcdError):
    """The revision is older than the last compaction. Read the keys again, at the present revision."""

    code = OUT_OF_RANGE
    text = "etcdserver: mvcc: required revision has been compacted"
    revision = 0  # the oldest one that is left; known only to watches


class FutureRev(EtcdError):
    """The revision is newer than that of the cluster."""

    code = OUT_OF_RANGE
    text = "etcdserver: mvcc: required revision is a future revision"


class NoSpace(EtcdError):
    """The store has reached its quota. Compact, defragment, and disarm the alarm."""

    code = RESOURCE_EXHAUSTED
    text = "etcdserver: mvcc: database space exceeded"


class LeaseNotFound(EtcdError):
    """The lease has expired, was revoked, or never existed."""

    code = NOT_FOUND
    text = "etcdserver: requested lease not found"


class LeaseExist(EtcdError):
    """A grant asks for the ID of a lease that exists."""

    code = FAILED_PRECONDITION
    text = "etcdserver: lease already exists"


class LeaseTTLTooLarge(InvalidRequest):
    """A grant asks for more than 9,000,000,000 seconds."""

    code = OUT_OF_RANGE
    text = "etcdserver: too large lease TTL"


class WatchCanceled(EtcdError):
    """The member has ended the watch."""

    code = CANCELED
    text = "etcdserver: watch canceled"


class MemberExist(EtcdError):
    """A new member would get the ID of a present one."""

    code = FAILED_PRECONDITION
    text = "etcdserver: member ID already exist"


class PeerURLExist(EtcdError):
    """Another member has one of these peer URLs."""

    code = FAILED_PRECONDITION
    text = "etcdserver: Peer URLs already exists"


class MemberNotEnoughStarted(EtcdError):
    """After this change of the membership, the started members would be no quorum."""

    # etcd maps this error to a value without a gRPC status, so clients get code Unknown.
    code = UNKNOWN
    text = "etcdserver: re-configuration failed due to not enough started members"


class MemberBadURLs(InvalidRequest):
    """A peer URL is not valid."""

    code = INVALID_ARGUMENT
    text = "etcdserver: given member URLs are invalid"


class MemberNotFound(EtcdError):
    """No member has this ID."""

    code = NOT_FOUND
    text = "etcdserver: member not found"


class MemberNotLearner(EtcdError):
    """The member to promote is a voter already."""

    code = FAILED_PRECONDITION
    text = "etcdserver: can only promote a learner member"


class LearnerNotReady(EtcdError):
    """The learner has not yet caught up with the leader. Promote it later."""

    code = FAILED_PRECONDITION
    text = "etcdserver: can only promote a learner member which is in sync with leader"


class TooManyLearners(EtcdError):
    """The cluster has as many learners as `--max-learners` allows."""

    code = FAILED_PRECONDITION
    text = "etcdserver: too many learner members in cluster"


class RequestTooLarge(InvalidRequest):
    """The request exceeds the member's `--max-request-bytes`."""

    code = INVALID_ARGUMENT
    text = "etcdserver: request is too large"


class RequestTooManyRequests(EtcdError):
    """The member is overloaded, and has refused the request. Repeat it later."""

    # etcd maps this error to a value without a gRPC status, so clients get code Unknown.
    code = UNKNOWN
    text = "etcdserver: too many requests"


class RootUserNotExist(EtcdError):
    """Authentication cannot be enabled without the user `root`."""

    code = FAILED_PRECONDITION
    text = "etcdserver: root user does not exist"


class RootRoleNotExist(EtcdError):
    """Authentication cannot be enabled until the user `root` has the role `root`."""

    code = FAILED_PRECONDITION
    text = "etcdserver: root user does not have root role"


class UserAlreadyExist(EtcdError):
    """A user with this name exists."""

    code = FAILED_PRECONDITION
    text = "etcdserver: user name already exists"


class UserEmpty(AuthError):
    """Authentication is on and the request has no login, or a new user has no name."""

    code = INVALID_ARGUMENT
    text = "etcdserver: user name is empty"


class UserNotFound(EtcdError):
    """No user has this name."""

    code = FAILED_PRECONDITION
    text = "etcdserver: user name not found"


class RoleAlreadyExist(EtcdError):
    """A role with this name exists."""

    code = FAILED_PRECONDITION
    text = "etcdserver: role name already exists"


class RoleNotFound(EtcdError):
    """No role has this name."""

    code = FAILED_PRECONDITION
    text = "etcdserver: role name not found"


class RoleEmpty(InvalidRequest):
    """A new role has no name."""

    code = INVALID_ARGUMENT
    text = "etcdserver: role name is empty"


class AuthFailed(AuthError):
    """The user does not exist, or the password is wrong."""

    code = INVALID_ARGUMENT
    text = "etcdserver: authentication failed, invalid user ID or password"


class PermissionNotGiven(InvalidRequest):
    """A grant names no permission."""

    code = INVALID_ARGUMENT
    text = "etcdserver: permission not given"


class PermissionDenied(AuthError):
    """The user's roles do not allow the request."""

    code = PERMISSION_DENIED
    text = "etcdserver: permission denied"


class RoleNotGranted(EtcdError):
    """The role to revoke is not one of the user's roles."""

    code = FAILED_PRECONDITION
    text = "etcdserver: role is not granted to the user"


class PermissionNotGranted(EtcdError):
    """The permission to revoke is not one of the role's permissions."""

    code = FAILED_PRECONDITION
    text = "etcdserver: permission is not granted to the role"


class AuthNotEnabled(EtcdError):
    """A login was sent, but authentication is off."""

    code = FAILED_PRECONDITION
    text = "etcdserver: authentication is not enabled"


class InvalidAuthToken(AuthError):
    """The token has expired, or the member does not know it. The client logs in again by itself."""

    code = UNAUTHENTICATED
    text = "etcdserver: invalid auth token"


class InvalidAuthMgmt(InvalidRequest):
    """A change of users or roles is not allowed, such as the deletion of `root` while authentication is on."""

    code = INVALID_ARGUMENT
    text = "etcdserver: invalid auth management"


class AuthOldRevision(AuthError):
    """Users or roles have changed since the login. The client logs in again by itself."""

    code = INVALID_ARGUMENT
    text = "etcdserver: revision of auth store is old"


class NoLeader(EtcdError):
    """The member knows no leader: there is an election, or no quorum."""

    code = UNAVAILABLE
    text = "etcdserver: no leader"


class NotLeader(EtcdError):
    """Only the leader takes this request."""

    code = FAILED_PRECONDITION
    text = "etcdserver: not leader"


class LeaderChanged(EtcdError):
    """The leader has changed during a read. Repeat the read."""

    code = UNAVAILABLE
    text = "etcdserver: leader changed"


class NotCapable(EtcdError):
    """The cluster's version is not yet known, or does not support the request."""

    code = UNAVAILABLE
    text = "etcdserver: not capable"


class Stopped(PossiblyApplied):
    """The member stopped before it had the result."""

    code = UNAVAILABLE
    text = "etcdserver: server stopped"


class Timeout(PossiblyApplied):
    """The member did not get the result in time."""

    code = UNAVAILABLE
    text = "etcdserver: request timed out"


class TimeoutDueToLeaderFail(PossiblyApplied):
    """The member did not get the result in time, and there was an election meanwhile."""

    code = UNAVAILABLE
    text = "etcdserver: request timed out, possibly due to previous leader failure"


class TimeoutDueToConnectionLost(PossiblyApplied):
    """The member did not get the result in time, and has lost a connection to its peers."""

    code = UNAVAILABLE
    text = "etcdserver: request timed out, possibly due to connection lost"


class TimeoutWaitAppliedIndex(EtcdError):
    """The member is too far behind the leader to answer in time."""

    code = UNAVAILABLE
    text = "etcdserver: request timed out, waiting for the applied index took too long"


class Unhealthy(EtcdError):
    """A change of the membership was refused, because not enough members are connected."""

    code = UNAVAILABLE
    text = "etcdserver: unhealthy cluster"


class Corrupt(EtcdError):
    """The alarm CORRUPT is set: the members' data differ."""

    code = DATA_LOSS
    text = "etcdserver: corrupt cluster"


class BadLeaderTransferee(EtcdError):
    """The new leader is not a voting member."""

    code = FAILED_PRECONDITION
    text = "etcdserver: bad leader transferee"


class WrongDowngradeVersionFormat(InvalidRequest):
    """The target of a downgrade is not a version."""

    code = INVALID_ARGUMENT
    text = "etcdserver: wrong downgrade target version format"


class InvalidDowngradeTargetVersion(InvalidRequest):
    """The target of a downgrade is not the minor version before that of the cluster."""

    code = INVALID_ARGUMENT
    text = "etcdserver: invalid downgrade target version"


class ClusterVersionUnavailable(EtcdError):
    """A downgrade needs the cluster's version, which is not yet decided."""

    code = UNAVAILABLE
    text = "etcdserver: cluster version not found during downgrade"


class DowngradeInProcess(EtcdError):
    """A downgrade is enabled already."""

    code = FAILED_PRECONDITION
    text = "etcdserver: cluster has a downgrade job in progress"


class NoInflightDowngrade(EtcdError):
    """There is no downgrade to cancel."""

    code = FAILED_PRECONDITION
    text = "etcdserver: no inflight downgrade job"


class Canceled(PossiblyApplied):
    """The request was cancelled before the member had the result."""

    code = CANCELED
    text = "etcdserver: request canceled"


class DeadlineExceeded(PossiblyApplied):
    """The request's deadline passed before the member had the result."""

    code = DEADLINE_EXCEEDED
    text = "etcdserver: context deadline exceeded"


class ClusterIDMismatch(EtcdError):
    """The request is meant for another cluster."""

    code = FAILED_PRECONDITION
    text = "etcdserver: cluster ID mismatch"


class NotSupportedForLearner(EtcdError):
    """A learner serves only its status and serializable reads. Ask a voter."""

    code = UNAVAILABLE
    text = "etcdserver: rpc not supported for learner"
