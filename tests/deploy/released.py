"""Release 0.7.0, which has the first chart, from the git history."""

from tests.deploy.host import run
from tests.support.reference import REPOSITORY
from tools.environment import create_release

COMMIT = "5d71f522"


def install_programs():
    folder = REPOSITORY / f"build/env-release-{COMMIT}"
    create_release(folder, COMMIT)
    return folder / "bin"


def extract_chart(folder):
    run("sh", "-c", f'git archive {COMMIT} contrib | tar -x -C "$0"', folder, cwd=REPOSITORY)
    return folder / "contrib/helm"
