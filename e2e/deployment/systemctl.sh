#!/bin/bash
# Stands in for systemd. It takes the command, user, environment and restart rule from the package's
# unit, and ignores the unit's sandbox. /var/log/UNIT.log has the output and each exit status.
set -eu
unit=${*: -1}
run=/run/units/$unit

setting() { sed -n "s/%i/${unit#*@}/g; s/^$1=//p" "/run/units/${unit%@*}@.service"; }

supervise() {
    local user status
    user=$(setting User)
    install -d -o "$user" -g "$user" -m "$(setting StateDirectoryMode)" "/var/lib/$(setting StateDirectory)"
    for file in $(setting EnvironmentFile); do
        while read -r line; do export "$line"; done < "$file"
    done
    umask "$(setting UMask)"
    while test -e "$run.wanted"; do
        eval "setpriv --reuid $user --regid $user --clear-groups $(setting ExecStart) &"
        echo $! > "$run.pid"
        wait $! && status=0 || status=$?
        echo "exited with $status"
        test $status != 0 || test "$(setting Restart)" = always || break
        test ! -e "$run.wanted" || sleep "$(setting RestartSec)"
    done
    rm "$run.pid"
}

start() {
    test -e "$(setting ConditionPathExists)"
    touch "$run.wanted"
    supervise < /dev/null >> "/var/log/$unit.log" 2>&1 &
    until test -s "$run.pid"; do sleep 0.05; done
}

stop() {
    rm "$run.wanted"
    kill "$(cat "$run.pid")"
    while test -e "$run.pid"; do sleep 0.05; done
}

case "${*:1:$#-1}" in
    "enable --now") start ;;
    "disable --now") stop ;;
    restart) stop; start ;;
    "kill --signal KILL") kill -KILL "$(cat "$run.pid")" ;;
    *) echo "systemctl $*: not implemented by this test" >&2; exit 1 ;;
esac
