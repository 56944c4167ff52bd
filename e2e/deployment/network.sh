# The first commands of a test's shell: a network 10.0.0.0/24 that leads nowhere else.
# $WORK is an empty directory, and $SOURCE is the repository.

# connect NAME N: creates a network namespace with the address 10.0.0.N, which NAME resolves to.
connect() {
    ip netns add "$1"
    ip link add "host$2" type veth peer name eth0 netns "$1"
    ip link set "host$2" master lan up
    ip -n "$1" address add "10.0.0.$2/24" dev eth0
    ip -n "$1" link set eth0 up
    ip -n "$1" link set lo up
    echo "10.0.0.$2 $1" >> /etc/hosts
}

mount -t tmpfs tmpfs /run
echo "127.0.0.1 localhost" > "$WORK/hosts"
mount --bind "$WORK/hosts" /etc/hosts
ip link set lo up
ip link add lan type bridge
ip address add 10.0.0.100/24 dev lan
ip link set lan up
