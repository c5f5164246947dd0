#!/bin/sh
# Builds MetaStore and installs it under the prefix $1, which the Dockerfile copies to /usr/local.
set -eu
prefix=$1
package=$prefix/lib/node_modules/metastore-kv
mkdir -p "$package" "$prefix/bin"

npm ci --ignore-scripts
npm pack --loglevel=warn
tar -xzf metastore-kv-*.tgz -C "$package" --strip-components=1 --no-same-owner

# Copy the RocksDB binding and its dependencies instead of installing them, so that the lockfile decides their versions.
npm query '#rocksdb-native, #rocksdb-native *' |
  node -p 'JSON.parse(fs.readFileSync(0)).map(({ location }) => location).join("\n")' |
  xargs cp -r --parents -t "$package"
# The packages contain binaries for every platform. Keep only those for this one.
find "$package/node_modules" -path '*/prebuilds/*' -prune ! -name "linux-$(node -p process.arch)" -exec rm -r {} +
# These binaries are for the Bare runtime.
find "$package/node_modules" -name '*.bare' -delete

ln -s ../lib/node_modules/metastore-kv/bin/run.js "$prefix/bin/metastore"
ln -s ../lib/node_modules/metastore-kv/bin/run.js "$prefix/bin/etcd"
install deploy/docker/etcdctl.sh "$prefix/bin/etcdctl"
install deploy/docker/entrypoint.sh "$prefix/bin/metastore-entrypoint"
install deploy/docker/healthcheck.sh "$prefix/bin/metastore-healthcheck"

# The first runs write V8's code caches, which a container with a read-only file system could not do. A cache holds only
# the functions that have run, so a member serves the most common commands.
work=$(mktemp -d)
"$prefix/bin/metastore" serve --data-dir "$work/member" --listen-client-urls http://127.0.0.1:0 \
  --listen-peer-urls http://127.0.0.1:0 2> "$work/log" &
member=$!
trap 'kill $member 2> /dev/null || true; rm -rf "$work"' EXIT
until endpoint=$(grep -s '^serving the etcd API on' "$work/log"); do
  kill -0 $member || { cat "$work/log" && exit 1; }
  sleep 1
done
for command in "put key value" "get key" "cluster health" "cluster status" "member list"; do
  # shellcheck disable=SC2086 # The command is split into its words.
  "$prefix/bin/metastore" $command --endpoints "${endpoint##* }" --timeout 1m
done
kill $member
wait $member
chmod -R a+rX "$prefix"
