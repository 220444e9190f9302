"""Forces a new cluster on the files of a member."""

from contextlib import closing

from etcdkit.server.bootstrap.force_new_cluster import force_new_cluster
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.backend import Backend


def force_recovered(recovered, folder):
    with closing(Backend.open(folder)) as backend:
        force_new_cluster(recovered, recovered.make_membership(V2Store(), backend, learners_max=1))
