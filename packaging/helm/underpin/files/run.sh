# Starts a pod's node.
config=/etc/underpin/$POD_NAME.toml

# Only a new pod may join. A container that restarts after its node was removed is about to go.
if ! test -e /tmp/bootstrapped; then
  test "${POD_NAME##*-}" -lt "$(cat /etc/underpin/founders)" || join=--join
  # An empty volume is formatted only if the other nodes confirm that this node is new.
  (
    . /etc/underpin/connect
    exec underpin node bootstrap --config "$config" --member-file /data/member $join
  ) &
  trap 'kill $!; wait; exit 1' TERM
  # After a rollback the image lacks these flags. The server then starts if the volume has data.
  wait $! && touch /tmp/bootstrapped
  trap - TERM
fi
if test -e /data/member; then . /data/member; fi

zone() {
  if test -n "$POD_ZONE"; then
    echo "$POD_ZONE"
  elif test -e /etc/underpin/zones; then
    sed -n "s/^$MACHINE //p" /etc/underpin/zones
  fi
}
# The cluster may have no quorum yet, and a later upgrade may add this machine to the list.
if test -n "$POD_ZONE" || test -e /etc/underpin/zones; then
  node=${UNDERPIN_NODE__ID:-$((${POD_NAME##*-} + 1))}
  until test -n "$(zone)" && sh /etc/underpin/cli node zone "$(zone)" "$node"; do sleep 5; done &
fi

exec underpin server --config "$config"
