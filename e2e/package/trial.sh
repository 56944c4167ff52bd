#!/bin/bash
# The life of the package in a fresh system, by the guide's own commands: installed, three nodes formed,
# upgraded under load, a node killed, removed. `cargo xtask package --try` runs this in a container.
set -euo pipefail
shopt -s expand_aliases
cd /trial
export DEBIAN_FRONTEND=noninteractive
echo 'quiet 1; Dpkg::Use-Pty false; Binary::apt::Dpkg::Progress-Fancy false;' > /etc/apt/apt.conf.d/no-progress
trap 'test -e /trial/passed || journalctl --no-pager --lines 40 --unit "underpin@*"' EXIT

NODES=(1 2 3)

fail() { echo "FAILED: $*"; exit 1; }
redis() { redis-cli -p $((6378 + $1)) "${@:2}"; }
ready() { curl --silent --fail --output /dev/null "127.0.0.1:$((7479 + $1))/readyz"; }
property() { systemctl show --value --property "$2" "underpin@$1"; }

soon() {
    local end=$((SECONDS + 60))
    until "$@"; do
        ((SECONDS < end)) || fail "not within a minute: $*"
        sleep 0.1
    done
}

# Does what a page of the guide tells root to do, in a folder.
follow() {
    sed -n '/^```console/,/^```$/s/^# //p' "$1" > commands
    test -s commands || fail "$1 has no commands for root"
    (cd "$2"; set -v; source /trial/commands)
}

# Writes one key after the other through a node; what fails is tried at the next one, five times at most.
write() {
    local count=0 try
    until test -e enough; do
        for try in 0 1 2 3 4 5; do
            test "$(redis $((($1 + try) % 3 + 1)) set "key:$1:$count" $count 2>&1)" = OK && break
            ((try < 5)) || fail "key:$1:$count was not written in six tries"
            echo >> retries
        done
        echo $((count++)) >> "written-$1"
    done
}

has_written() { (($(wc -l < "written-$1") >= $2)); }

load_goes_on() {
    for writer in "${NODES[@]}"; do soon has_written "$writer" $(($(wc -l < "written-$writer") + 50)); done
}

nothing_is_lost() {
    for node in "${NODES[@]}"; do
        soon ready "$node"
        for writer in "${NODES[@]}"; do
            sed "s/^/key:$writer:/" "written-$writer" | xargs redis-cli -p $((6378 + node)) mget |
                cmp - "written-$writer" || fail "node $node lacks what writer $writer wrote"
        done
    done
}

echo "== install"
follow install.md earlier
for node in "${NODES[@]}"; do
    soon ready "$node"
    process=/proc/$(property "$node" MainPID)
    test "$(stat --format %U "$process")" = underpin || fail "node $node runs as another user"
    grep --quiet '^Seccomp:.2' "$process/status" || fail "node $node has no filter of system calls"
    findmnt --task "${process#/proc/}" --options ro / > /dev/null || fail "node $node may write everywhere"
done
underpin status
test "$(redis 1 eval 'return 6 * 7' 0)" = 42 || fail "scripts do not run within the unit's bounds"
ls /usr/share/man/man1/underpin.1.gz /usr/share/bash-completion/completions/underpin
systemd-analyze security --no-pager --threshold 20 underpin@1 | tail -1

echo "== upgrade under load"
writers=()
for writer in "${NODES[@]}"; do
    touch retries "written-$writer"
    write "$writer" &
    writers+=($!)
done
load_goes_on
follow upgrading.md later
load_goes_on
touch enough
for writer in "${writers[@]}"; do wait "$writer"; done
[[ $(dpkg-query --show underpin) != *earlier ]] || fail "the earlier package is still installed"
for node in "${NODES[@]}"; do
    test "/proc/$(property "$node" MainPID)/exe" -ef /usr/bin/underpin || fail "node $node runs the earlier binary"
done
if journalctl --unit 'underpin@*' | grep 'Failed with result'; then fail "a node did not stop in good order"; fi
nothing_is_lost
echo "$(cat written-* | wc -l) writes, $(wc -l < retries) retries, none lost"

echo "== a killed node is started again"
restarted() { test "$(property "$1" NRestarts)" = 1; }
systemctl kill --kill-whom main --signal KILL underpin@2
soon restarted 2
nothing_is_lost

echo "== remove, and install again"
apt-get --yes --quiet=2 purge underpin
if systemctl is-active --quiet underpin@{1,2,3}; then fail "nodes outlive their package"; fi
apt-get --yes --quiet=2 install ./later/target/*.deb
systemctl start underpin@{1,2,3}
nothing_is_lost

touch passed
echo "== passed"
