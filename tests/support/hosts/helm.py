"""Finds Helm, and renders the chart with it."""

import json
import shutil
import subprocess

import yaml

from tests.support.machine import find_program, need
from tests.support.reference import REPOSITORY

CHART = REPOSITORY / "contrib/helm"


class Refused(Exception):
    """Helm has failed, with this output."""


def need_helm():
    return need("helm", lambda: find_program("helm") or shutil.which(REPOSITORY / ".clients/helm/bin/helm"))


def run_helm(*arguments, values, chart=CHART):
    command = [need_helm(), *arguments, chart, "--values=-"]
    text = json.dumps({"image": {"name": "etcdkit"}, "open": True} | values)
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Refused(done.stdout + done.stderr)
    return done.stdout


def read_objects(*texts):
    objects = [each for text in texts for each in yaml.safe_load_all(text) if each]
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in objects}


def render(values, release="etcd"):
    return read_objects(run_helm("template", "--namespace=shop", release, values=values))
