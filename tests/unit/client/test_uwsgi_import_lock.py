"""Under uWSGI, `fork_lock` is the import lock. A thread that holds it must not wait for a module or a log handler."""

import subprocess
import sys

from etcdkit.throwaway.certificates import Certificates
from tests.support.patience import PATIENCE_SECONDS

PROGRAM = """
import _imp, logging, pathlib, ssl, sys, types
from etcdkit.client.tls import context_from_files
from etcdkit.transport.dial.context import contexts_to_try
from etcdkit.transport.dial.handshake import configured

def note(event, arguments):
    if event == "import" and _imp.lock_held():
        print("imported with the lock:", arguments[0])

sys.modules["uwsgi"] = types.SimpleNamespace(opt={"py-call-uwsgi-fork-hooks": True})
handler = logging.Handler()
handler.emit = lambda record: print("warned with the lock:", _imp.lock_held())
logging.root.addHandler(handler)
ca = pathlib.Path(sys.argv[1])
first = context_from_files(str(ca), "", "")
sys.addaudithook(note)

ca.write_bytes(ca.read_bytes() * 2)
context = contexts_to_try(first)[0]
assert context is not first
with configured(context, ["h2"]):
    assert _imp.lock_held()
    context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="127.0.0.1")
ca.write_text("half written")
contexts_to_try(first)
"""


def test_a_connection_neither_imports_nor_logs_with_the_import_lock(tmp_path):
    """Another thread may hold that module's or handler's lock, and wait for the import lock."""
    ca = Certificates(tmp_path).ca

    output = subprocess.check_output([sys.executable, "-c", PROGRAM, ca], text=True, timeout=PATIENCE_SECONDS)

    assert output == "warned with the lock: False\n"
