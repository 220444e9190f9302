#!/usr/bin/env bash
# Starts the members that another script has left stopped.
. "$(dirname "$0")/steps.sh"

[ $# = 0 ] || fail "usage: $0"
set_stopped false
