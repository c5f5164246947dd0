#!/bin/bash
# The health check of the image. It succeeds if the member in this container passes /readyz.
#
# The check uses plain HTTP on the first port in HEALTHCHECK_PORTS that accepts a connection. It is written in bash
# because a second Node process would count against the member's memory limit.
ports=${HEALTHCHECK_PORTS:-2381 2379}
for port in $ports; do
  { exec 3<>"/dev/tcp/127.0.0.1/$port"; } 2>/dev/null || continue
  printf 'GET /readyz HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3
  read -r -t 8 _ status _ <&3
  [ "$status" = 200 ] && exit 0
  if [ -n "$status" ]; then
    echo "/readyz on port $port returned status $status"
  else
    echo "port $port sent no HTTP response; if it uses TLS, add --listen-metrics-urls=http://127.0.0.1:2381"
  fi
  exit 1
done
echo "no member listens on 127.0.0.1 at these ports: $ports; if it uses another port, set HEALTHCHECK_PORTS"
exit 1
