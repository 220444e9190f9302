"""The steps after a lost quorum or a split, in the words of both `etcdctl doctor` and the dashboard."""

from typing import Final

# It names no member: a status has only the commit index, which may be highest at a member that lacks acknowledged
# entries. And a member that was restarted without a quorum has its data, but does not answer.
RECOVER_QUORUM: Final = (
    "If the missing members are gone for good: stop the others, learners too, and run `etcdutl inspect DATA_DIR` on "
    "each. Choose the highest log last term, then the highest log last index. Copy that member's data, and start it "
    "once with `etcd --force-new-cluster`. Add the others again, without their data."
)

OTHER_CLUSTER_IDS: Final = "have different cluster IDs"
# Doctor examines one cluster. With one endpoint, it finds the members at whose URLs another cluster answers.
CHOOSE_CLUSTER: Final = (
    "Give only the endpoints of one cluster in --endpoints. If these should be one cluster, stop the clients, run "
    "`etcdctl doctor` with each endpoint alone, and follow its advice."
)
