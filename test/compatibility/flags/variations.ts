/**
 * The settings from which the differential test builds its configurations. Each variation is a list of flags,
 * separated by spaces. {client}, {peer} and {spare} stand for free addresses, {dir} for an empty directory, and
 * {cert} and {key} for a certificate and its key.
 */

const each = (name: string, ...values: string[]): string[] => values.map((value) => `${name}=${value}`);

const pair = "cert-file={cert} key-file={key}";
const peerPair = "peer-cert-file={cert} peer-key-file={key}";
const https = "listen-client-urls=https://{client} advertise-client-urls=https://{client}";
const peerHttps =
  "listen-peer-urls=https://{peer} initial-advertise-peer-urls=https://{peer} initial-cluster=m1=https://{peer}";
const gcm = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";

/** Variations that etcd is expected to accept, and that the test also combines with each other. */
export const usual: readonly string[] = [
  ...each("snapshot-count", "0", "1", "0x10", "1_000", "18446744073709551615"),
  ...each("snapshot-catchup-entries", "0", "100000"),
  ...each("quota-backend-bytes", "-1", "8589934592", "9223372036854775807"),
  ...each("max-txn-ops", "0", "010", "5000000"),
  ...each("max-request-bytes", "1000", "33554432", "1073741824"),
  ...each("max-concurrent-streams", "0", "4294967295"),
  ...each("max-learners", "0", "5000"),
  ...each("max-wals", "0"),
  ...each("max-snapshots", "0"),
  ...each("watch-progress-notify-interval", "10ms", "-1s", "5s"),
  ...each("grpc-keepalive-min-time", "0", "-5s"),
  ...each("grpc-keepalive-interval", "0", "1ms"),
  ...each("grpc-keepalive-timeout", "0", "+1.5s"),
  ...each("warning-apply-duration", "0", "-1ms"),
  ...each("warning-unary-request-duration", "0"),
  ...each("corrupt-check-time", "1h30m"),
  ...each("compaction-batch-limit", "-1", "1000"),
  ...each("compaction-sleep-interval", "-1s"),
  ...each("backend-batch-interval", "-1ms"),
  ...each("backend-batch-limit", "-1"),
  ...each("backend-bbolt-freelist-type", "other"),
  ...each("bootstrap-defrag-threshold-megabytes", "99999999999"),
  ...each("downgrade-check-time", "1s"),
  ...each("auto-compaction-retention", "1", "30m", "1000000"),
  "auto-compaction-mode=revision auto-compaction-retention=1000",
  "auto-compaction-mode=revision auto-compaction-retention=5m",
  "heartbeat-interval=10 election-timeout=50",
  "heartbeat-interval=0144 election-timeout=1000",
  ...each("bcrypt-cost", "0", "4", "32"),
  ...each("auth-token-ttl", "0", "4000000000"),
  ...each("auth-token", "simple,a=b", "jwt,priv-key={key},sign-method=HS256,other=1,ttl="),
  ...each("metrics", "extensive", "all"),
  ...each("log-level", "WARN", "dpanic", "error"),
  ...each("log-format", "console"),
  ...each("log-outputs", "stdout,stderr", "{dir}/log", "file://{dir}/log"),
  ...each("feature-gates", "AllAlpha=true", "InitialCorruptCheck=T,CompactHashCheck=1,", "AllBeta=false"),
  ...each("cors", "*", "http://a.example:80,http://b.example:80"),
  ...each("host-whitelist", "127.0.0.1,a.example"),
  ...each("wal-dir", "{dir}/wal", "{dir}/data/wal", "{dir}/data/member/wal"),
  ...each("initial-cluster-token", "2024-01-01", "12:30"),
  ...each("v2-deprecation", "gone"),
  ...each("self-signed-cert-validity", "0", "500"),
  ...each("cipher-suites", `${gcm},TLS_RSA_WITH_AES_256_GCM_SHA384`, `${gcm},TLS_AES_128_GCM_SHA256`),
  ...each("tls-max-version", "TLS1.2"),
  "pre-vote=false",
  "strict-reconfig-check=false",
  "initial-election-tick-advance=false",
  "enable-grpc-gateway=false",
  "enable-pprof=true",
  "unsafe-no-fsync=true",
  "socket-reuse-address=true",
  "socket-reuse-port=true",
  "raft-read-timeout=1s",
  "discovery-dial-timeout=0",
  "discovery-srv-name=x",
  "force=true",
  "test.outputdir=x",
  "distributed-tracing-sampling-rate=-1",
  "listen-client-http-urls=http://{spare}",
];

/** Variations that are only used alone. etcd rejects many of them. */
export const unusual: readonly string[] = [
  "snapshot-count=-1",
  "snapshot-count=1k",
  "snapshot-count=08",
  "max-txn-ops=-1",
  "max-wals=many",
  "quota-backend-bytes=2GB",
  "max-concurrent-streams=4294967296",
  "max-request-bytes=1.5",
  "bcrypt-cost=-1",
  "heartbeat-interval=0",
  "heartbeat-interval=201",
  "election-timeout=50001",
  "pre-vote=maybe",
  "compact-hash-check-time=0",
  "compact-hash-check-time=-1s",
  "grpc-keepalive-timeout=1d",
  "auto-compaction-mode=daily",
  "auto-compaction-retention=-1",
  "auto-compaction-retention=1d",
  "log-level=trace",
  "log-format=text",
  "feature-gates=Unknown=true",
  "feature-gates=CompactHashCheck",
  "auth-token=other",
  "auth-token=jwt",
  "auth-token=jwt,priv-key={dir}/none,sign-method=RS256",
  "initial-cluster-state=old",
  "initial-cluster-state=existing",
  "discovery-token=t",
  "name=other",
  "tls-min-version=TLS1.1",
  "tls-min-version=TLS1.3 tls-max-version=TLS1.2",
  "cipher-suites=NONE",
  `tls-min-version=TLS1.3 cipher-suites=${gcm}`,
  ...each(
    "listen-client-urls",
    "http://{client},http://{client}",
    "HTTP://{client}",
    "{client}",
    "http://127.0.0.1",
  ),
  ...each(
    "listen-client-urls",
    "http://a.example:2379",
    "http://{client}/v3",
    "unix:{dir}/s",
    "unix://{dir}/s",
  ),
  ...each("listen-client-urls", "http://{peer}", "http://192.0.2.1:2379"),
  ...each(
    "advertise-client-urls",
    "http://a.example:2379,http://a.example:2379",
    "http://:2379",
    "unix:{dir}/s",
  ),
  ...each("initial-cluster", "m1=http://{spare}", "m1=http://{peer},m2=http://{peer}", "m1=http://{peer},"),
  "listen-client-http-urls=http://{client}",
  "discovery-srv=a.example",
  "data-dir={cert}",
  https,
  `${https} ${pair}`,
  `${https} cert-file={cert}`,
  `${https} auto-tls=true`,
  `${https} ${pair} auto-tls=true`,
  `${https} ${pair} trusted-ca-file={cert} client-cert-auth=true`,
  `${https} ${pair} cipher-suites=${gcm},TLS_RSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_3DES_EDE_CBC_SHA`,
  `${https} ${pair} tls-min-version=TLS1.3`,
  `${https} cert-file={dir}/none key-file={key}`,
  `${https} auto-tls=true self-signed-cert-validity=500`,
  `listen-client-urls=http://{client},https://{client} ${pair}`,
  pair,
  "cert-file={cert}",
  "client-cert-auth=true",
  "auto-tls=true client-cert-auth=true",
  `${pair} client-cert-allowed-hostname=a.example`,
  "cert-file={dir}/none key-file={dir}/none",
  peerHttps,
  `${peerHttps} ${peerPair}`,
  `${peerHttps} peer-auto-tls=true`,
  peerPair,
  `${peerHttps} ${peerPair} peer-trusted-ca-file={cert} peer-cert-allowed-cn=a,b`,
  "peer-trusted-ca-file={cert}",
  "peer-client-cert-auth=true",
  "peer-auto-tls=true peer-client-cert-auth=true",
];

/** A setting with which only one of the two servers starts, on purpose. */
export interface Difference {
  /** Describes the setting. docs/reference/etcd-compatibility.md must have a row with this text and the reason. */
  readonly setting: string;
  readonly starts: "etcd" | "MetaStore";
  readonly reason: string;
  /** Variations that show the difference when they are given as flags. "NAME=" omits a flag, and "$" marks a variable. */
  readonly variations: readonly string[];
}

export const differences: readonly Difference[] = [
  {
    setting: "`--enable-log-rotation`",
    starts: "etcd",
    reason: "MetaStore does not rotate logs, so the file would fill the disk.",
    variations: ["enable-log-rotation=true log-outputs={dir}/log"],
  },
  {
    setting: "`--bcrypt-cost` from 17 to 31",
    starts: "etcd",
    reason: "One password check would take ten seconds or more, and a lower cost would weaken the hashes.",
    variations: ["bcrypt-cost=17"],
  },
  {
    setting: "A negative duration in `--auto-compaction-retention`",
    starts: "etcd",
    reason: "It has no meaning, and compaction deletes history.",
    variations: ["auto-compaction-mode=revision auto-compaction-retention=-1h"],
  },
  {
    setting: "`--force-new-cluster` with an empty data directory",
    starts: "etcd",
    reason: "An empty cluster would hide that no data was recovered.",
    variations: ["force-new-cluster=true"],
  },
  {
    setting: "`--auto-tls` or `--peer-auto-tls` on an https URL, with flags that verify certificates",
    starts: "etcd",
    reason: "etcd ignores the verification flags and accepts every connection.",
    variations: [
      `${https} auto-tls=true client-cert-auth=true`,
      `${peerHttps} peer-auto-tls=true peer-client-cert-auth=true`,
    ],
  },
  {
    setting: "A CRL or allowed names on an https URL that does not require client certificates",
    starts: "etcd",
    reason: "The restriction cannot be enforced without certificates.",
    variations: [`${peerHttps} ${peerPair} peer-cert-allowed-cn=a`],
  },
  {
    setting: "Allowed certificate names on an https URL that are all empty, or have spaces around them",
    starts: "etcd",
    reason: "etcd compares them literally, so dropping or trimming them would admit more certificates.",
    variations: [
      `${https} ${pair} trusted-ca-file={cert} client-cert-allowed-hostname=,`,
      `${peerHttps} ${peerPair} peer-trusted-ca-file={cert} peer-cert-allowed-cn=,`,
    ],
  },
  {
    setting: "`--wal-dir` names a file, or a directory with unrelated files",
    starts: "etcd",
    reason: "etcd deletes the files. They may mean that the path is wrong.",
    variations: ["wal-dir={dir}/used", "wal-dir={cert}"],
  },
  {
    setting: "A flag and its `ETCD_*` variable are both set",
    starts: "MetaStore",
    reason: "The flag takes precedence, with a warning if the values differ.",
    variations: ["snapshot-count=5 $ETCD_SNAPSHOT_COUNT=6"],
  },
  {
    setting:
      "`--listen-client-urls` without `--advertise-client-urls`, or peer URLs without `--initial-cluster`",
    starts: "MetaStore",
    reason: "The missing flag is derived from the others.",
    variations: ["advertise-client-urls=", "name= initial-cluster="],
  },
  {
    setting: "A negative `--corrupt-check-time`",
    starts: "MetaStore",
    reason: "It disables the check, with a warning. etcd crashes.",
    variations: ["corrupt-check-time=-1m"],
  },
  {
    setting: "An invalid value in a flag that has no effect",
    starts: "MetaStore",
    reason: "The flag is ignored with a warning.",
    variations: [
      "logger=capnslog",
      "discovery-fallback=proxy",
      "feature-gates=LeaseCheckpointPersist=true",
      "peer-cert-file={cert}",
    ],
  },
  {
    setting: "The `--experimental-*` flags of etcd 3.5 and 3.6, and `--enable-v2`",
    starts: "MetaStore",
    reason: "Existing command lines keep working, with a warning. etcd 3.7 has removed these flags.",
    variations: [
      "experimental-initial-corrupt-check=true experimental-watch-progress-notify-interval=5s",
      "enable-v2=true",
    ],
  },
  {
    setting:
      "A URL with a trailing slash, a CORS origin without a port, or `default` among several log outputs",
    starts: "MetaStore",
    reason: "The meaning is clear.",
    variations: [
      "listen-client-urls=http://{client}/",
      "cors=https://a.example",
      "log-outputs=default,stdout",
    ],
  },
];
