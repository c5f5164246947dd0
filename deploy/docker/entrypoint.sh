#!/bin/sh
# The entry point of the image. It passes flags to `etcd`, and runs any other arguments as a command.
case ${1:--} in
  # The variable changes the default client address from localhost, which a published port cannot reach, to all interfaces.
  -*) METASTORE_IN_CONTAINER=1 exec etcd "$@" ;;
  *) exec "$@" ;;
esac
