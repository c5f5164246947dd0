#!/bin/bash
# The image's `etcdctl`, for health checks that were written for etcd's image. It runs `metastore`, which has the same
# connection flags except for those below.
words=()
while (($# > 0)); do
  case $1 in
    --) break ;;
    --password=*) export METASTORE_PASSWORD=${1#*=} ;;
    --password) export METASTORE_PASSWORD=$2 && shift ;;
    # --command-timeout also limits the time to connect.
    --dial-timeout=*) ;;
    --dial-timeout) shift ;;
    *) words+=("$1") ;;
  esac
  shift
done
exec metastore "${words[@]}" "$@"
