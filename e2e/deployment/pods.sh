# Runs the chart's containers. Each has a directory $WORK/pods/NAME, which becomes its root.

# enter POD NETWORK COMMAND...: replaces the shell by a command in a pod's container. The pod's
# file `enter` mounts its volumes, and runs the command with its user and environment.
enter() {
    cd "$WORK/pods/$1"
    exec nsenter "--net=/run/netns/$2" unshare --mount bash -ec '
        for directory in usr bin lib lib64 proc sys dev; do
            test ! -e /$directory || { mkdir -p $directory; mount --rbind /$directory $directory; }
        done
        mkdir -p etc opt
        touch etc/hosts opt/underpin
        mount --bind /etc/hosts etc/hosts
        mount --bind "$UNDERPIN_BIN" opt/underpin
        source ./enter' - "${@:3}"
}

for n in 0 1 2 3 4; do connect underpin-$n.underpin.default.svc $((n + 1)); done
connect others 9
echo "10.0.0.1 underpin-clients.default.svc" >> /etc/hosts
