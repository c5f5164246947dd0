#!/bin/sh
# The entry point of the image. It passes flags to `etcd`, and runs any other arguments as a command.
if [ $# = 0 ]; then
  # The server's default, localhost, cannot be reached through a published port.
  export ETCD_LISTEN_CLIENT_URLS="${ETCD_LISTEN_CLIENT_URLS:-http://0.0.0.0:2379}"
  export ETCD_ADVERTISE_CLIENT_URLS="${ETCD_ADVERTISE_CLIENT_URLS:-http://localhost:2379}"
  exec etcd
fi
case $1 in
  -*) exec etcd "$@" ;;
  *) exec "$@" ;;
esac
