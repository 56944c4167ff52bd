# The machines of the deployment guide, and the workstation's commands that reach them.

# Makes later changes to these directories private to the current mount namespace.
private() {
    local name=$1 directory layer
    for directory in "${@:2}"; do
        layer=$WORK/layers/$name$directory
        mkdir -p "$layer/upper" "$layer/work"
        mount -t overlay overlay -o "lowerdir=$directory,upperdir=$layer/upper,workdir=$layer/work" "$directory"
    done
}

# Does what installing the Debian package does.
install_package() {
    private "$1" /etc /usr/bin /var
    mount --bind "$WORK/hosts" /etc/hosts
    mount -t tmpfs tmpfs /run
    mkdir /run/units
    cp "$SOURCE"/packaging/deb/*.service /run/units
    touch /usr/bin/underpin
    mount --bind "$UNDERPIN_BIN" /usr/bin/underpin
    rm -f /usr/bin/systemctl
    install "$SOURCE/e2e/deployment/systemctl.sh" /usr/bin/systemctl
    sh "$SOURCE/packaging/deb/postinst" configure
}
export -f private install_package

# Gives a machine empty disks. A sleeping process keeps its mount namespace.
reinstall() {
    nsenter "--net=/run/netns/$1" unshare --mount bash -ec \
        'install_package "$0-$$"; setsid sleep infinity & echo $! > "$WORK/$0.pid"' "$1"
}

ssh() {
    nsenter --target "$(cat "$WORK/${1#root@}.pid")" --net --mount \
        env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root bash -c "${*:2}"
}

underpin() { "$UNDERPIN_BIN" "$@"; }

for n in 1 2 3 4; do connect db$n $n; done
connect vault 9
for name in db1 db2 db3 db4 vault; do reinstall $name; done
