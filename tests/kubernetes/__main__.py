"""A Kubernetes control plane on three members, from kubeadm's manifests: `make kubernetes`, docs/deploy/kubernetes.md.

Everything runs in namespaces of its own: its network has no way out, and no process outlives the run.
The last line has the figures as JSON. Exits with 1 if a check fails, and then keeps the logs.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

from tests.kubernetes.control_plane import ControlPlane
from tests.kubernetes.kubeadm import NODES, Kubeadm, run
from tests.kubernetes.scenario import Scenario
from tests.kubernetes.slow_list import restart_beside_slow_lists
from tests.support.machine import has_namespaces
from tests.support.ours import ours_binary
from tests.support.reference import REPOSITORY

ALONE = ("unshare", "--user", "--map-root-user", "--net", "--pid", "--mount-proc", "--fork", "--kill-child")


def read_options():
    parser = argparse.ArgumentParser(prog="make kubernetes ARGS=", description=__doc__)
    parser.add_argument("--programs", type=Path, required=True, help="folder of kubeadm and the control plane")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--go", metavar="VERSION", help="run Go's etcd instead, such as 3.6.18")
    which.add_argument("--move-from", metavar="VERSION", help="begin with Go's etcd, move to etcdkit, and move back")
    which.add_argument("--etcd", type=Path, metavar="FOLDER", help="run the programs of another release of etcdkit")
    parser.add_argument("--behave-as", help="of etcdkit's members (default: 3.6; auto with --move-from)")
    parser.add_argument("--cores", type=int, default=0, help="run everything on so many cores")
    parser.add_argument("--rivals", type=int, default=0, help="busy processes on the same cores")
    parser.add_argument("--only-load", action="store_true", help="end after the start, the burst and the steady phase")
    parser.add_argument("--only-failover", action="store_true", help="end after the restarts and the kill")
    parser.add_argument("--slow-list", action="store_true", help="only restart the API server beside slow lists")
    parser.add_argument("--keep", action="store_true", help="keep logs and data, even if all is well")
    options = parser.parse_args()
    if min(options.cores, options.rivals) < 0:
        parser.error("--cores and --rivals must not be negative")
    return options


def find_etcd(go_version):
    if not go_version:
        return ours_binary("etcd").parent
    folder = REPOSITORY / ".reference" / go_version
    if not (folder / "etcdutl").exists() and subprocess.call([REPOSITORY / "tools/build_etcd.sh", go_version]):
        sys.exit(f"cannot build etcd {go_version}")
    return folder


def run_alone(options, etcd, folder):
    assert os.getpid() == 1, "the addresses belong into a namespace"
    run("ip", "link", "set", "lo", "up")
    for node in NODES:
        # A member accepts a peer only from an address in its certificate, and all of kubeadm's have 127.0.0.1.
        run("ip", "route", "add", "local", node.address, "dev", "lo", "src", "127.0.0.1")
    kubeadm = Kubeadm(options.programs, folder, options.behave_as or ("auto" if options.move_from else "3.6"))
    kubeadm.write_all()
    if options.cores:
        os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[: options.cores])
    for _ in range(options.rivals):
        subprocess.Popen(["sh", "-c", "while :; do :; done"])
    plane = ControlPlane(kubeadm, folder, kubernetes=options.programs, etcd=etcd)
    if options.slow_list:
        return {"kubernetes": kubeadm.version, **restart_beside_slow_lists(plane)}
    scenario = Scenario(plane)
    move_to = find_etcd(None) if options.move_from else None
    scenario.run(move_to=move_to, only_load=options.only_load, only_failover=options.only_failover)
    if not (options.go or options.only_load):
        assert not scenario.figures["restarts_5xx"], f"restarts caused 5xx responses: {scenario.figures}"
    plane.stop_all()
    whose = f"{options.move_from} and etcdkit" if options.move_from else options.go or "etcdkit"
    setting = {"etcd": whose, "cores": len(os.sched_getaffinity(0)), "rivals": options.rivals}
    return {"kubernetes": kubeadm.version, **setting, **scenario.figures}


def main():
    options = read_options()
    options.programs = options.programs.absolute()
    etcd = options.etcd.absolute() if options.etcd else find_etcd(options.go or options.move_from)
    if os.environ.get("ETCDKIT_ALONE") != "1":
        if not has_namespaces():
            sys.exit("make kubernetes needs user namespaces, `unshare` and `nsenter` (util-linux), and `ip` (iproute2)")
        os.execvpe(ALONE[0], [*ALONE, *sys.orig_argv], {**os.environ, "ETCDKIT_ALONE": "1"})
    folder = Path(tempfile.mkdtemp(prefix="etcdkit-kubernetes-"))
    try:
        figures = run_alone(options, etcd, folder)
    except BaseException:
        traceback.print_exc()
        print(f"FAILED: the logs are in {folder}", flush=True)
        os._exit(1)  # without waiting for threads; the end of process 1 ends all others
    if options.keep:
        print(f"the logs are in {folder}")
    else:
        shutil.rmtree(folder)
    print(json.dumps(figures), flush=True)
    os._exit(0)


if __name__ == "__main__":
    main()
