#!/bin/sh
# Runs runc. "runc exec" gets a profile that permits everything; see runc.go.
case " $* " in
*" exec "*) { echo "exec muster-runc" >/proc/self/attr/apparmor/exec; } 2>/dev/null ;;
esac
exec runc "$@"
