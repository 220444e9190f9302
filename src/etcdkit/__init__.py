"""etcd in Python.

from etcdkit import Client                the client; AsyncClient is the asynchronous one
from etcdkit import Lock, LeaseNotFound   what it returns and raises, for annotations and `except`
from etcdkit import Etcd, Config          a member in this process; it needs the extra `server`
from etcdkit.testing import EtcdServer    a member for tests

The programs are in `cli`.
"""

# So `import etcdkit` costs nothing, and the synchronous client does not load asyncio.
__lazy_modules__ = [
    "etcdkit.base.errors",
    "etcdkit.client.aio.auth",
    "etcdkit.client.aio.client",
    "etcdkit.client.aio.cluster",
    "etcdkit.client.aio.election",
    "etcdkit.client.aio.job_queue",
    "etcdkit.client.aio.job_worker",
    "etcdkit.client.aio.jobs",
    "etcdkit.client.aio.keys",
    "etcdkit.client.aio.lease",
    "etcdkit.client.aio.lock",
    "etcdkit.client.aio.maintenance",
    "etcdkit.client.aio.mirror",
    "etcdkit.client.aio.registration",
    "etcdkit.client.aio.runtime",
    "etcdkit.client.aio.schedule",
    "etcdkit.client.aio.semaphore",
    "etcdkit.client.aio.settings",
    "etcdkit.client.aio.stm",
    "etcdkit.client.aio.txn",
    "etcdkit.client.aio.watch",
    "etcdkit.client.core.failure",
    "etcdkit.client.errors",
    "etcdkit.client.operations",
    "etcdkit.client.queues.records",
    "etcdkit.client.rpc.errors",
    "etcdkit.client.sync.auth",
    "etcdkit.client.sync.client",
    "etcdkit.client.sync.cluster",
    "etcdkit.client.sync.election",
    "etcdkit.client.sync.job_queue",
    "etcdkit.client.sync.job_worker",
    "etcdkit.client.sync.jobs",
    "etcdkit.client.sync.keys",
    "etcdkit.client.sync.lease",
    "etcdkit.client.sync.lock",
    "etcdkit.client.sync.maintenance",
    "etcdkit.client.sync.mirror",
    "etcdkit.client.sync.registration",
    "etcdkit.client.sync.runtime",
    "etcdkit.client.sync.schedule",
    "etcdkit.client.sync.semaphore",
    "etcdkit.client.sync.settings",
    "etcdkit.client.sync.stm",
    "etcdkit.client.sync.txn",
    "etcdkit.client.sync.watch",
    "etcdkit.client.values",
]

import sys
from importlib import import_module
from typing import TYPE_CHECKING

from etcdkit.base.errors import AuthError as AuthError
from etcdkit.base.errors import AuthFailed as AuthFailed
from etcdkit.base.errors import AuthNotEnabled as AuthNotEnabled
from etcdkit.base.errors import AuthOldRevision as AuthOldRevision
from etcdkit.base.errors import BadLeaderTransferee as BadLeaderTransferee
from etcdkit.base.errors import Canceled as Canceled
from etcdkit.base.errors import ClusterIDMismatch as ClusterIDMismatch
from etcdkit.base.errors import ClusterVersionUnavailable as ClusterVersionUnavailable
from etcdkit.base.errors import Compacted as Compacted
from etcdkit.base.errors import Corrupt as Corrupt
from etcdkit.base.errors import DeadlineExceeded as DeadlineExceeded
from etcdkit.base.errors import DowngradeInProcess as DowngradeInProcess
from etcdkit.base.errors import DuplicateKey as DuplicateKey
from etcdkit.base.errors import EmptyKey as EmptyKey
from etcdkit.base.errors import EtcdError as EtcdError
from etcdkit.base.errors import FutureRev as FutureRev
from etcdkit.base.errors import InvalidAuthMgmt as InvalidAuthMgmt
from etcdkit.base.errors import InvalidAuthToken as InvalidAuthToken
from etcdkit.base.errors import InvalidClientAPIVersion as InvalidClientAPIVersion
from etcdkit.base.errors import InvalidDowngradeTargetVersion as InvalidDowngradeTargetVersion
from etcdkit.base.errors import InvalidRequest as InvalidRequest
from etcdkit.base.errors import InvalidSortOption as InvalidSortOption
from etcdkit.base.errors import KeyNotFound as KeyNotFound
from etcdkit.base.errors import LeaderChanged as LeaderChanged
from etcdkit.base.errors import LearnerNotReady as LearnerNotReady
from etcdkit.base.errors import LeaseExist as LeaseExist
from etcdkit.base.errors import LeaseNotFound as LeaseNotFound
from etcdkit.base.errors import LeaseProvided as LeaseProvided
from etcdkit.base.errors import LeaseTTLTooLarge as LeaseTTLTooLarge
from etcdkit.base.errors import MemberBadURLs as MemberBadURLs
from etcdkit.base.errors import MemberExist as MemberExist
from etcdkit.base.errors import MemberNotEnoughStarted as MemberNotEnoughStarted
from etcdkit.base.errors import MemberNotFound as MemberNotFound
from etcdkit.base.errors import MemberNotLearner as MemberNotLearner
from etcdkit.base.errors import NoInflightDowngrade as NoInflightDowngrade
from etcdkit.base.errors import NoLeader as NoLeader
from etcdkit.base.errors import NoSpace as NoSpace
from etcdkit.base.errors import NotCapable as NotCapable
from etcdkit.base.errors import NotLeader as NotLeader
from etcdkit.base.errors import NotSupportedForLearner as NotSupportedForLearner
from etcdkit.base.errors import PeerURLExist as PeerURLExist
from etcdkit.base.errors import PermissionDenied as PermissionDenied
from etcdkit.base.errors import PermissionNotGiven as PermissionNotGiven
from etcdkit.base.errors import PermissionNotGranted as PermissionNotGranted
from etcdkit.base.errors import PossiblyApplied as PossiblyApplied
from etcdkit.base.errors import RequestTooLarge as RequestTooLarge
from etcdkit.base.errors import RequestTooManyRequests as RequestTooManyRequests
from etcdkit.base.errors import RoleAlreadyExist as RoleAlreadyExist
from etcdkit.base.errors import RoleEmpty as RoleEmpty
from etcdkit.base.errors import RoleNotFound as RoleNotFound
from etcdkit.base.errors import RoleNotGranted as RoleNotGranted
from etcdkit.base.errors import RootRoleNotExist as RootRoleNotExist
from etcdkit.base.errors import RootUserNotExist as RootUserNotExist
from etcdkit.base.errors import Stopped as Stopped
from etcdkit.base.errors import Timeout as Timeout
from etcdkit.base.errors import TimeoutDueToConnectionLost as TimeoutDueToConnectionLost
from etcdkit.base.errors import TimeoutDueToLeaderFail as TimeoutDueToLeaderFail
from etcdkit.base.errors import TimeoutWaitAppliedIndex as TimeoutWaitAppliedIndex
from etcdkit.base.errors import TooManyLearners as TooManyLearners
from etcdkit.base.errors import TooManyOps as TooManyOps
from etcdkit.base.errors import Unhealthy as Unhealthy
from etcdkit.base.errors import UserAlreadyExist as UserAlreadyExist
from etcdkit.base.errors import UserEmpty as UserEmpty
from etcdkit.base.errors import UserNotFound as UserNotFound
from etcdkit.base.errors import ValueProvided as ValueProvided
from etcdkit.base.errors import WatchCanceled as WatchCanceled
from etcdkit.base.errors import WrongDowngradeVersionFormat as WrongDowngradeVersionFormat
from etcdkit.client.aio.auth import AsyncAuth as AsyncAuth
from etcdkit.client.aio.client import AsyncClient as AsyncClient
from etcdkit.client.aio.cluster import AsyncCluster as AsyncCluster
from etcdkit.client.aio.election import AsyncElection as AsyncElection
from etcdkit.client.aio.election import AsyncLeadership as AsyncLeadership
from etcdkit.client.aio.job_queue import AsyncFailedJob as AsyncFailedJob
from etcdkit.client.aio.job_queue import AsyncJobQueue as AsyncJobQueue
from etcdkit.client.aio.job_worker import AsyncWorker as AsyncWorker
from etcdkit.client.aio.jobs import AsyncJob as AsyncJob
from etcdkit.client.aio.keys import AsyncKeyHistory as AsyncKeyHistory
from etcdkit.client.aio.lease import AsyncLease as AsyncLease
from etcdkit.client.aio.lock import AsyncLock as AsyncLock
from etcdkit.client.aio.maintenance import AsyncMaintenance as AsyncMaintenance
from etcdkit.client.aio.mirror import AsyncMirror as AsyncMirror
from etcdkit.client.aio.registration import AsyncRegistration as AsyncRegistration
from etcdkit.client.aio.runtime import AsyncFlag as AsyncFlag
from etcdkit.client.aio.schedule import AsyncSchedule as AsyncSchedule
from etcdkit.client.aio.semaphore import AsyncSemaphore as AsyncSemaphore
from etcdkit.client.aio.semaphore import AsyncSlot as AsyncSlot
from etcdkit.client.aio.settings import AsyncSettings as AsyncSettings
from etcdkit.client.aio.stm import AsyncStm as AsyncStm
from etcdkit.client.aio.txn import AsyncTxn as AsyncTxn
from etcdkit.client.aio.watch import AsyncWatch as AsyncWatch
from etcdkit.client.core.failure import explain as explain
from etcdkit.client.core.failure import is_transient as is_transient
from etcdkit.client.errors import Closed as Closed
from etcdkit.client.errors import Conflict as Conflict
from etcdkit.client.errors import InvalidSettings as InvalidSettings
from etcdkit.client.errors import JobRunning as JobRunning
from etcdkit.client.errors import LeaseLost as LeaseLost
from etcdkit.client.errors import NotSent as NotSent
from etcdkit.client.errors import OutcomeUnknown as OutcomeUnknown
from etcdkit.client.errors import QueueEmpty as QueueEmpty
from etcdkit.client.errors import Restored as Restored
from etcdkit.client.errors import Unreachable as Unreachable
from etcdkit.client.operations import Condition as Condition
from etcdkit.client.operations import Field as Field
from etcdkit.client.operations import Operation as Operation
from etcdkit.client.operations import TxnResult as TxnResult
from etcdkit.client.operations import create as create
from etcdkit.client.operations import delete as delete
from etcdkit.client.operations import exists as exists
from etcdkit.client.operations import get as get
from etcdkit.client.operations import missing as missing
from etcdkit.client.operations import mod as mod
from etcdkit.client.operations import put as put
from etcdkit.client.operations import value as value
from etcdkit.client.operations import version as version
from etcdkit.client.queues.records import JobInfo as JobInfo
from etcdkit.client.queues.records import JobState as JobState
from etcdkit.client.queues.records import QueueStats as QueueStats
from etcdkit.client.rpc.errors import InvalidEndpoint as InvalidEndpoint
from etcdkit.client.sync.auth import Auth as Auth
from etcdkit.client.sync.client import Client as Client
from etcdkit.client.sync.cluster import Cluster as Cluster
from etcdkit.client.sync.election import Election as Election
from etcdkit.client.sync.election import Leadership as Leadership
from etcdkit.client.sync.job_queue import FailedJob as FailedJob
from etcdkit.client.sync.job_queue import JobQueue as JobQueue
from etcdkit.client.sync.job_worker import Worker as Worker
from etcdkit.client.sync.jobs import Job as Job
from etcdkit.client.sync.keys import KeyHistory as KeyHistory
from etcdkit.client.sync.lease import Lease as Lease
from etcdkit.client.sync.lock import Lock as Lock
from etcdkit.client.sync.maintenance import Maintenance as Maintenance
from etcdkit.client.sync.mirror import Mirror as Mirror
from etcdkit.client.sync.registration import Registration as Registration
from etcdkit.client.sync.runtime import Flag as Flag
from etcdkit.client.sync.schedule import Schedule as Schedule
from etcdkit.client.sync.semaphore import Semaphore as Semaphore
from etcdkit.client.sync.semaphore import Slot as Slot
from etcdkit.client.sync.settings import Settings as Settings
from etcdkit.client.sync.stm import Stm as Stm
from etcdkit.client.sync.txn import Txn as Txn
from etcdkit.client.sync.watch import Watch as Watch
from etcdkit.client.values import Alarm as Alarm
from etcdkit.client.values import Event as Event
from etcdkit.client.values import FolderEntry as FolderEntry
from etcdkit.client.values import KeyValue as KeyValue
from etcdkit.client.values import Member as Member
from etcdkit.client.values import Order as Order
from etcdkit.client.values import Permission as Permission
from etcdkit.client.values import PermissionKind as PermissionKind
from etcdkit.client.values import Status as Status

# Not lazy imports, because `help` and `import *` read those, and must work where only the client is installed.
if TYPE_CHECKING:
    from etcdkit.embed.etcd import Etcd as Etcd
    from etcdkit.embed.settings.config import Config as Config

    __version__: str

__all__ = [name for name in dir() if name[0].isalpha() and name not in ("TYPE_CHECKING", "import_module", "sys")]


def __getattr__(name: str) -> object:
    match name:
        case "__version__":  # of this package, not the one of etcd that members report
            return import_module("etcdkit.base.version").RELEASE
        case "Config":
            return import_module("etcdkit.embed.settings.config").Config
        case "Etcd":
            if advice := import_module("etcdkit.embed.libraries").advice_before("etcdkit.Etcd"):
                raise ModuleNotFoundError(advice)
            return import_module("etcdkit.embed.etcd").Etcd
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


# `etcd`, `python -m etcdkit` and `python -m sim` warn if what they run is stale. All others, above all etcdctl,
# which starts often, pay for these comparisons only.
if sys.argv and (sys.argv[0] == "-m" or sys.argv[0].endswith("/etcd")):
    from etcdkit.base.install.stale_build import stay_uncompiled, warn_if_stale

    warn_if_stale()
    stay_uncompiled()
