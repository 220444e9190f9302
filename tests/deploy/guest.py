"""A throw-away virtual machine with systemd. It is emulated, so it needs no KVM, and it has no network device.

The first serial port is the console, with the journal. On the second, an agent runs shell scripts: each request and
each response is one line, in base64.
"""

import subprocess
from base64 import b64decode, b64encode
from contextlib import contextmanager

from tests.deploy.host import run

FILES = {
    "agent.sh": """
exec <>/dev/ttyS1 >&0
stty raw -echo
echo ready
cd /srv
while read -r script; do
  bash -ec "$(echo "$script" | base64 -d)" </dev/null >/run/output 2>&1
  echo "$? $(base64 -w0 /run/output)"
done
""",
    "etc/systemd/system/agent.service": "[Unit]\nAfter=dbus.service\n[Service]\nExecStart=/bin/bash /agent.sh\n",
    "etc/hostname": "guest\n",
    "etc/hosts": "127.0.0.1 localhost guest\n",
}
KERNEL_FLAGS = (
    "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 no_timer_check mitigations=off cryptomgr.notests "
    "systemd.wants=agent.service systemd.journald.forward_to_console=1 "
    "systemd.mask=getty.target systemd.mask=timers.target systemd.mask=e2scrub_reap.service"
)


def make_disks(tree, folder):
    """Write the root disk from a tree, and an empty second disk with the label `etcd`."""
    for name, text in FILES.items():
        (tree / name).parent.mkdir(exist_ok=True)
        (tree / name).write_text(text)
    (tree / "vmlinuz").rename(folder / "vmlinuz")
    run("mkfs.ext4", "-q", "-d", tree, folder / "root.img", "4G")
    run("mkfs.ext4", "-q", "-L", "etcd", folder / "data.img", "2G")


class Guest:
    def __init__(self, qemu, console):
        self._qemu = qemu
        self._console = console

    def run(self, script, *, code=0):
        """Run a script as root in /srv, up to its first failure. Return its output."""
        self._send(script)
        status, _, encoded = self._qemu.stdout.readline().partition(b" ")
        output = b64decode(encoded).decode().strip()
        assert status.decode() == str(code), f"{script}\n{output}"
        return output

    def wait_until(self, condition):
        """Wait for a command to succeed, for two minutes of the guest's time."""
        self.run(f"for _ in $(seq 120); do if {condition}; then exit 0; fi; sleep 1; done; exit 1")

    def power_off(self):
        """Return the log of the shutdown."""
        start = self._console.stat().st_size
        self._send("systemctl poweroff")
        assert self._qemu.wait() == 0
        return self._console.read_bytes()[start:].decode(errors="replace")

    def _send(self, script):
        print(f"# {script}")
        self._qemu.stdin.write(b64encode(script.encode()) + b"\n")
        self._qemu.stdin.flush()


@contextmanager
def booted(folder, console):
    """Boot from the disks in a folder, which do not change."""
    command = ["qemu-system-x86_64", "-m", "2G", "-nodefaults", "-display", "none", "-no-reboot", "-snapshot"]
    command += ["-kernel", "vmlinuz", "-append", KERNEL_FLAGS, "-serial", f"file:{console}", "-serial", "stdio"]
    # The guest's clock counts instructions, so its timeouts do not expire because the host is slow or busy.
    command += ["-icount", "shift=0"]
    command += ["-device", "nvme,serial=disks"]
    for disk in ("root", "data"):
        command += ["-drive", f"file={disk}.img,format=raw,if=none,id={disk}", "-device", f"nvme-ns,drive={disk}"]
    print(f"the guest's log: {console}")
    with subprocess.Popen(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as qemu:
        try:
            assert qemu.stdout.readline() == b"ready\n"
            yield Guest(qemu, console)
        finally:
            qemu.kill()
