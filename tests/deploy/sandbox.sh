#!/usr/bin/env bash
# Process 1 of a sandbox (sandbox.py). It ends, and all other processes with it, when its standard input is closed.
set -eu
[ $$ = 1 ]

hostname sandbox
ip link set lo up

# Mounted again, these show the sandbox's network devices, and its cgroups as the roots.
umount --recursive /sys/fs/cgroup
mount -t sysfs -o ro sysfs /sys
for folder in /sys/fs/cgroup /run /dev/shm; do mount -t tmpfs tmpfs $folder; done
while IFS=: read -r _ controllers _; do
  case $controllers in
  name=*) mount --mkdir -t cgroup -o "none,$controllers" cgroup "/sys/fs/cgroup/${controllers#name=}" ;;
  ?*) mount --mkdir -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/$controllers" ;;
  esac
done </proc/self/cgroup

mkdir -p var/{lib,log,tmp} etc/{changes,work}
ln -s /run var/run
mount --bind var /var
mount -t overlay -o lowerdir=/etc,upperdir=etc/changes,workdir=etc/work overlay /etc
rm -f /etc/resolv.conf /etc/hosts
echo 'nameserver 127.0.0.1' >/etc/resolv.conf
echo '127.0.0.1 localhost sandbox' >/etc/hosts

# These parameters belong to the whole machine. A kubelet insists on writing some, and gets ordinary files for them.
cd /proc/sys
for folder in fs kernel vm; do mount --bind -o ro $folder $folder; done
for parameter in kernel/panic{,_on_oops} kernel/keys/root_max* vm/overcommit_memory vm/panic_on_oom; do
  copy=$(mktemp -p /run)
  cat "$parameter" >"$copy"
  mount --bind "$copy" "$parameter"
done
mount --make-rshared /

echo ready
cat
exit # not a replacement by `cat`: the shell reaps orphans
