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

# The first run writes V8's code cache, which a container with a read-only file system could not do.
"$prefix/bin/metastore" --version
"$prefix/bin/etcd" --version
chmod -R a+rX "$prefix"
