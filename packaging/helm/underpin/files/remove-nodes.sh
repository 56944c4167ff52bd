# Removes the nodes of the pods from number $NODES on, while those still run.
set -e

members=$(underpin node list --timeout 30s) || {
  # A rollback may be the repair of a cluster that is down, which exit code 3 stands for.
  test $? = 3 && test "$HOOK" = pre-rollback
  exit
}
# The peer address RELEASE-4.DOMAIN:7400 belongs to pod 4.
leaving=$(echo "$members" | sed -n 's/^\(n[0-9]*\) .*-\([0-9]*\)\.'"$DOMAIN"':7400.*/\1 \2/p' |
  while read -r node pod; do test "$pod" -lt "$NODES" || echo "$node"; done)

# All drain at once, so that no data moves to a node that leaves next.
for node in $leaving; do underpin node drain "$node" > /dev/null & done
wait
for node in $leaving; do underpin node remove "$node"; done
