"""Follows doctor's advice, as an operator does."""

import os
import re
import subprocess
from dataclasses import replace

from etcdkit import Client, admin
from etcdkit.admin.doctor.checks import CHECKS
from etcdkit.throwaway.member import describe
from tests.e2e.doctor.reports import PATIENT
from tests.support.harness import read_page
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until


def connect(served, **settings):
    return Client(served.target.endpoints, **{"timeout": PATIENCE_SECONDS, "ca": served.target.ca, **settings})


def examine(client, check):
    return admin.diagnose(client, skip=[name for name in CHECKS if name != check]).findings


def flags_in(command, **values):
    """Return the flags that are advised for etcd, with values for the words in capitals."""
    words = re.search(r"\betcd((?: --[^\s`]+)+)", command)[1].split()
    return [re.sub(r"(?<==)[A-Z_]+$", lambda word: str(values[word[0]]), word) for word in words]


def add_flags(member, flags, **changes):
    member._program = replace(member._program, flags=[*member._program.flags, *flags], **changes)


def restart(member, flags, **changes):
    member.kill()
    add_flags(member, flags, **changes)
    member.start()


def wait_listed(members, member_id):
    """A new member exits if the one that it asks has not applied its addition yet."""
    for each in members:
        url = f"{each.peer_url}/members"
        wait_until(lambda url=url: b"%d" % member_id in read_page(url, timeout=PATIENCE_SECONDS)[1], url)


def paste(command, typed=""):
    variables = {"PATH": f"{os.path.dirname(ours_binary('etcdctl'))}:{os.defpath}"}
    command = command.replace("etcdctl ", f"etcdctl {PATIENT} ")
    done = subprocess.run(command, shell=True, env=variables, input=typed, capture_output=True, text=True, check=False)
    assert not done.returncode, done.stderr
    return done.stdout


def restore_member(advice, member, members, flags="", **source):
    """Run the advised restore for one of the new cluster's members, and start it."""
    values = {**source, "NAME": member.name, "DATA_DIR": member._data_directory, "TOKEN": "etcd-cluster"}
    values |= {"PEER_URL": member.peer_url, "ALL_MEMBERS": describe(members)}
    command = re.search("`(etcdutl snapshot restore .*?)`", advice)[1]
    paste(re.sub("[A-Z_]{4,}", lambda word: str(values[word[0]]), command) + f" {flags}")
    member.launch()
