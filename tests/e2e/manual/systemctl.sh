#!/bin/bash
# Stands in for systemctl on a machine of machines.py, whose files are below $ROOT. It runs the installed units'
# commands with their variables, but as the caller and without a sandbox. tests/deploy has the real systemd.
set -eu
verb=$1
shift
[ "$verb" != daemon-reload ] || exit 0
[ "$verb $1" != "enable --now" ] || { verb=start; shift; }
waits=true
[ "$1" != --no-block ] || { waits=false; shift; }
name=${1%.service}
[[ $name == *.timer ]] && unit=$ROOT/etc/systemd/system/$name || unit=$ROOT/etc/systemd/system/$name.service
[ -e "$unit" ] || { echo "$unit is not installed"; exit 1; }
log=$HOME/$name.log pid=$HOME/$name.pid

setting() { sed -n "s/^$1=-\?//p" "$unit" | sed -E "s,(^|[ =])/,\1$ROOT/,g"; }

start() {
  [[ $name != *.timer ]] || return 0
  set -a
  eval "$(setting Environment)"
  . "$(setting EnvironmentFile)"
  mkdir -p "$ROOT/var/lib/$(setting StateDirectory)"
  cd /
  [ "$(setting Type)" != oneshot ] || exec $(setting ExecStart)
  : >"$log"
  $(setting ExecStart) >>"$log" 2>&1 &
  echo $! >"$pid"
  until ! $waits || grep -q 'ready to serve client requests' "$log"; do
    kill -0 $! || { tail "$log"; exit 1; }
    sleep 0.2
  done
}

stop() {
  [ -e "$pid" ] || return 0
  kill "-$1" "$(cat "$pid")" || true
  while kill -0 "$(cat "$pid")" 2>/dev/null; do sleep 0.1; done
  rm "$pid"
}

case $verb in
start) start ;;
stop) stop TERM ;;
restart) stop TERM; start ;;
kill) stop "${2#--signal=}" ;;
set-property) ;;
*) echo "unknown command: $verb"; exit 1 ;;
esac
