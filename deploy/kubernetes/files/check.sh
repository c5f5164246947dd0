# Decides whether a change of the release may proceed, and removes the members beyond REPLICAS.
# templates/hooks.yaml sets the variables. Those named INSTALLED_* come from the previous change, if there was one.

fail() { printf '%s\n' "$@" >&2; exit 1; }
resize() { metastore cluster resize "$REPLICAS" "$@"; }
is_shrinking() { [ "${INSTALLED_REPLICAS:-0}" -gt "$REPLICAS" ]; }
# The headless service has an address for each pod. If the client service has none either, DNS has failed.
has_pods() { [ "$INSTALLED_REPLICAS" ] && { getent hosts "$POD_DOMAIN" || ! getent hosts "$CLIENT_HOST"; } >/dev/null; }

for folder in /secrets/*; do
  [ -d "$folder" ] && [ -z "$(ls "$folder")" ] && missing+=" ${folder##*/}"
done
[ "$missing" ] && fail "these secrets are missing:$missing" "$SECRETS_HELP"
# cert-manager issues the client certificate only after the change that enables TLS.
[ -e "$METASTORE_CERT" ] || unset METASTORE_CACERT METASTORE_CERT METASTORE_KEY
# While TLS is being added, some members accept only plain text. With authentication, such a connection would have no user.
if [ "$CLIENT_TLS" = optional ] && [[ $(metastore auth status 2>/dev/null) != *enabled ]]; then
  METASTORE_ENDPOINTS+=,http://$CLIENT_HOST:2379
fi

if [ -z "$CREATED" ] && ! { has_pods && metastore member list &>/dev/null; }; then
  # No cluster exists. Unless the values name a source of data, the pods will create an empty one.
  [ -z "$ARCHIVE" ] || [ "$RESTORE_HASH$RECOVER_FROM" ] && exit 0
  metastore archive status "$ARCHIVE"
  case $? in
    3) echo "That is expected before the first start."; exit 0 ;;
    0 | 6) fail "cannot create an empty cluster: the archive $ARCHIVE has data" \
      "To restore that data, set restore.from=archive and restore.url or restore.existingClaim. To start empty, choose another archive." \
      "If the members' volumes still have the data, run: kubectl create configmap $NAME-created --from-literal=ETCD_INITIAL_CLUSTER_STATE=existing" ;;
    *) fail "cannot create an empty cluster: the archive $ARCHIVE cannot be read, and may have data" \
      "Correct the error above. If the archive is new, you can also install first, and set archive.enabled afterwards." ;;
  esac
fi

if [ "$JOB" = rollback-check ]; then
  FORCE=0
  # Kubernetes would reject another volume size only after members have been removed.
  [ "$STORAGE_SIZE" = "$INSTALLED_STORAGE_SIZE" ] ||
    fail "cannot roll back: that revision has storage.size $STORAGE_SIZE, but the volumes now have $INSTALLED_STORAGE_SIZE" "Choose a later revision."
elif [ "$CREATED" ] && [ "$RESTORE_HASH" ] && [ "$RESTORE_HASH" != "$INSTALLED_RESTORE_HASH" ]; then
  fail "cannot restore: a cluster has been created here, and its volumes may hold newer data" \
    "To keep that data, remove restore.from. Otherwise delete the StatefulSet, its volume claims and the ConfigMap $NAME-created."
fi

if has_pods; then
  case "$INSTALLED_CLIENT_TLS $CLIENT_TLS" in "off required" | "required off")
    fail "client TLS cannot change from $INSTALLED_CLIENT_TLS to $CLIENT_TLS in one step, because that would cut off every client" \
      "Set tls.enabled=true and tls.allowPlaintext=true first, and then move the clients." ;;
  esac
  if [ "$FORCE" != 0 ] && [ "$FORCE" != "$INSTALLED_FORCE" ]; then
    # Pods may be deleted only after their members have been removed, so a shrink needs the member list.
    if is_shrinking; then resize --force; else resize --force --if-reachable; fi
  elif [ "$STATEFULSET_HASH" = "$INSTALLED_STATEFULSET_HASH" ]; then
    # No member will restart, so one that is down must not block the rest of the release.
    resize --force --if-reachable
  else
    # Without --steady, the check could pass between two restarts of an unfinished update. The last member may be down,
    # because Kubernetes restarts it first. An update with bad values stops there, and the next change can repair it.
    resize --steady 15s --wait 2m --except-last
  fi && exit 0
  # DNS can list pods for some seconds after their deletion.
  has_pods && exit 1
fi

# A recovery may leave out the pods of a failed scale-up, because the survivor waits for every member in its data.
is_shrinking && [ -z "$RECOVER_FROM" ] &&
  fail "replicas cannot drop from $INSTALLED_REPLICAS to $REPLICAS while no member runs" "Keep $INSTALLED_REPLICAS, and shrink the cluster afterwards."
echo "No member runs, so the change cannot disturb one."
