#!/bin/bash
# The health check of the image. It succeeds if the member in this container accepts connections at the address that
# clients use, and passes /readyz. It is written in bash because a second Node process would count against the member's
# memory limit.
hosts=${HEALTHCHECK_HOST:-$(hostname --all-ip-addresses 2>/dev/null)}
# A container without a network has only local clients.
[[ $hosts = *[![:space:]]* ]] || hosts=127.0.0.1
port=${HEALTHCHECK_PORT:-2379}
metrics_port=${HEALTHCHECK_METRICS_PORT:-2381}

# Connects file descriptor 3 to a port ($1) of the first host ($2...) that accepts the connection.
connect() {
  local host
  for host in "${@:2}"; do
    { exec 3<>"/dev/tcp/$host/$1"; } 2>/dev/null && return 0
  done
  return 1
}

if ! connect "$port" $hosts; then
  echo "no member listens on port $port of ${hosts% }; correct --listen-client-urls, or set HEALTHCHECK_HOST and HEALTHCHECK_PORT"
  exit 1
fi
# The client port may require TLS and a certificate, so it gets the request only if there is no metrics port.
connect "$metrics_port" 127.0.0.1 $hosts && port=$metrics_port
printf 'GET /readyz HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3
read -r -t 8 protocol status _ <&3
if [[ $protocol != HTTP/* ]]; then
  echo "port $port sent no HTTP response; if it uses TLS, add --listen-metrics-urls=http://127.0.0.1:$metrics_port, or that setting to the config file if there is one"
  exit 1
fi
[ "$status" = 200 ] && exit 0
echo "/readyz on port $port returned status $status"
exit 1
