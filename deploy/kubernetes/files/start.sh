#!/bin/sh
# Starts the member of this pod. A pod with data restarts from it. A pod with an empty volume follows two rules:
#
# 1. It joins the cluster under a new member id, as a learner. It therefore never votes in place of a member whose
#    votes and log entries it has lost.
# 2. It creates a cluster only if it is the first pod and every other pod confirms that its volume is empty too.
#    A pod that does not respond may hold the data, so this pod keeps waiting.
set -eu
chart=$(dirname "$0")
name=$ETCD_NAME
url=$ETCD_INITIAL_ADVERTISE_PEER_URLS
# This file holds --initial-cluster from the time the learner is added until it is promoted.
joining=$(dirname "$ETCD_DATA_DIR")/joining

log() { echo "start.sh: $*" >&2; }
has_data() { [ -d "$ETCD_DATA_DIR/member" ]; }
is_first_pod() { [ "${name##*-}" = 0 ]; }

# Adds this pod as a learner, in place of the member that has its peer URL if there is one.
add_learner() {
  members=$(metastore member list -o simple) || return 1
  old=$(echo "$members" | grep -F ", $url, " | cut -d, -f1)
  if [ -n "$old" ]; then
    added=$(metastore member replace "$old" --name "$name" --peer-urls "$url" --no-wait -o simple) || return 1
  else
    added=$(metastore member add "$name" --peer-urls "$url" --learner -o simple) || return 1
  fi
  echo "$added" | sed -n 's/.* --initial-cluster \([^ ]*\) .*/\1/p' >"$joining" && sync "$joining"
}

may_create_cluster() {
  is_first_pod && [ "$(cat "$chart/bootstrap")" = true ] && node "$chart/empty-volume.mjs" check "$chart/hosts"
}

wait_for_cluster() {
  log "the volume of $name is empty"
  rm -f "$joining"
  node "$chart/empty-volume.mjs" announce &
  announcer=$!
  # The data appears during the wait if an operator restores a backup.
  until has_data || add_learner; do
    if may_create_cluster; then
      log "no pod has data; creating a new cluster"
      export ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_CLUSTER_TOKEN="$(cat /proc/sys/kernel/random/uuid)"
      break
    fi
    log "cannot join the cluster yet; retrying"
    sleep 2
  done
  kill "$announcer"
  wait "$announcer" 2>/dev/null || true
}

promote() {
  until metastore member promote "$name" || metastore member list -o simple | grep -F ", $url, " | grep -q ', false$'; do
    sleep 2
  done
  rm "$joining"
}

root_password() { printf '%s\n' "$METASTORE_PASSWORD"; }

enable_auth() {
  until metastore auth status -o simple | grep -q 'is enabled'; do
    { root_password | metastore user add root --new-password-file - ||
      root_password | metastore user password root --new-password-file -; } &&
      metastore user grant root root && metastore auth enable || sleep 2
  done
}

# Process 1 ignores the signals for which it has no handler.
trap 'exit 143' TERM
export ETCD_INITIAL_CLUSTER_STATE=existing
has_data || wait_for_cluster
if [ -f "$joining" ]; then
  export ETCD_INITIAL_CLUSTER="$(cat "$joining")"
  promote &
fi
if is_first_pod && [ -n "${METASTORE_PASSWORD:-}" ]; then enable_auth & fi
exec metastore serve
