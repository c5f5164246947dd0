/**
 * Implements `metastore grpc-proxy`, which runs a gRPC proxy that gives clients a single address for the
 * cluster.
 */

import { X509Certificate } from "node:crypto";
import type { SecureVersion } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import { Args, Flags } from "@oclif/core";
import { type CliConnectOptions, type ConnectionFlagValues, toTlsOptions } from "../cli/flags.ts";
import { ConnectedCommand, notifySystemdReady, parseDuration, stopRequested } from "../cli/index.ts";
import { parseListenAddress } from "../cli/input/listen-address.ts";
import { readCaFile, readPair } from "../cli/input/pem-files.ts";
import { GrpcProxy } from "../cli/proxy/grpc-proxy.ts";
import type { ProxyTls } from "../cli/proxy/proxy-listener.ts";
import { ProxyMembers } from "../cli/proxy/proxy-members.ts";
import { ProxyUpstream } from "../cli/proxy/proxy-upstream.ts";
import { assertNoSelfEndpoint, isSelfEndpoint } from "../cli/proxy/self-address.ts";
import type { TlsOptions } from "../client/index.ts";
import { SystemClock } from "../lib/clock.ts";
import { UsageError } from "../lib/errors.ts";
import { containUncaughtExceptions } from "../lib/exceptions/uncaught-exceptions.ts";
import { limits } from "../lib/limits.ts";
import { errorLogger } from "../lib/logger.ts";

const HTTP2_SETTING_MAX = 2 ** 32 - 1;

const tlsVersions: Readonly<Record<string, SecureVersion>> = {
  "TLS1.2": "TLSv1.2",
  "TLS1.3": "TLSv1.3",
};

/** Flags of `etcd grpc-proxy` that are harmless to ignore. */
const ignoredValues = [
  "data-dir",
  "metrics-addr",
  "max-recv-bytes",
  "max-send-bytes",
  "dial-keepalive-time",
  "dial-keepalive-timeout",
  "resolver-ttl",
  "self-signed-cert-validity",
  "grpc-keepalive-interval",
  "grpc-keepalive-min-time",
  "grpc-keepalive-timeout",
] as const;
const ignoredSwitches = [
  "debug",
  "enable-pprof",
  "experimental-enable-grpc-logging",
  "permit-without-stream",
] as const;
/**
 * Flags of `etcd grpc-proxy` that this proxy rejects. It does not implement them, and ignoring them would
 * silently drop behaviour that the user relies on.
 */
const unsupportedFlags = [
  "auto-tls",
  "client-crl-file",
  "discovery-srv",
  "discovery-srv-name",
  "experimental-leasing-prefix",
  "experimental-serializable-ordering",
  "insecure-discovery",
  "listen-cipher-suites",
  "namespace",
  "resolver-prefix",
] as const;

/**
 * Flags that are accepted and ignored, so that systemd units and scripts written for etcd's proxy work
 * unchanged.
 */
const ignoredFlags = {
  ...Object.fromEntries(ignoredValues.map((name) => [name, Flags.string({ hidden: true })])),
  ...Object.fromEntries(ignoredSwitches.map((name) => [name, Flags.boolean({ hidden: true })])),
};

function ignoredFlagsIn(flags: Readonly<Record<string, unknown>>): string[] {
  return [...ignoredValues, ...ignoredSwitches].filter((name) => flags[name] !== undefined);
}

/**
 * Removes from `argv` the flags of `etcd grpc-proxy` that this proxy does not support, if they are written as
 * `--flag=false` or `--flag=`. This runs before argument parsing, because the flags can appear with or
 * without a value.
 * @throws UsageError if an unsupported flag appears in any other form.
 */
function dropUnsupportedFlags(argv: readonly string[]): string[] {
  return argv.filter((word) => {
    const [, name = "", value] = /^--?([a-z][a-z-]*)(?:=(.*))?$/s.exec(word) ?? [];
    if (!(unsupportedFlags as readonly string[]).includes(name)) return true;
    if (value === "false" || value === "") return false;
    throw new UsageError(
      `this proxy does not support --${name}`,
      "omit the unsupported flag, or connect clients directly to the members instead of the proxy",
    );
  });
}

export default class GrpcProxyCommand extends ConnectedCommand {
  static override readonly isService = true;
  static override summary = "Run a gRPC proxy for the cluster.";
  static override description =
    `Gives a single address to clients that cannot use several endpoints, and can terminate TLS. Each client is forwarded to one of the --endpoints, and moves to the next if that member fails or stops responding. Clients that request the member list get the proxy's address. GET /health reports whether the cluster can serve a read. The proxy accepts at most ${limits.proxyConnectionsMax} connections, or about half of its file descriptor limit if that is lower. If the open calls would exhaust its memory, it closes the connection that has the most.

The proxy's own client certificate (--cert) must not have a common name, because every client would be authenticated as that user. Clients authenticate with their passwords as usual.

For compatibility with etcd, "grpc-proxy start" is also accepted. etcd's --namespace, --resolver-prefix and leasing are not supported.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> --endpoints n1:2379,n2:2379,n3:2379",
    "<%= config.bin %> <%= command.id %> --endpoints n1:2379 --listen-addr 0.0.0.0:2379 --advertise-client-url proxy.example:2379",
  ];
  static override args = {
    start: Args.string({
      ignoreStdin: true,
      description: "Optional and ignored; accepted for compatibility with etcd.",
      options: ["start"],
    }),
  };
  static override flags = {
    ...ignoredFlags,
    "listen-addr": Flags.string({
      description: "Address to listen on.",
      helpValue: "<host:port>",
      default: "127.0.0.1:23790",
    }),
    "advertise-client-url": Flags.string({
      description:
        "Address returned to clients that request the member list. If empty, clients get the members' own addresses. Default: --listen-addr.",
      helpValue: "<host:port>",
    }),
    "endpoints-auto-sync-interval": Flags.string({
      description: "How often to refresh the endpoints from the member list (0s disables).",
      helpValue: "<duration>",
      default: "0s",
    }),
    "max-concurrent-streams": Flags.integer({
      description:
        "Maximum number of concurrent gRPC requests and streams on one client connection (0 for no limit).",
      helpValue: "<integer>",
      default: 65_536,
      min: 0,
      max: HTTP2_SETTING_MAX,
    }),
    "cert-file": Flags.string({
      description: "PEM file with the certificate that the proxy presents to clients.",
      helpValue: "<file>",
    }),
    "key-file": Flags.string({
      description: "PEM file with the private key for --cert-file.",
      helpValue: "<file>",
    }),
    "trusted-ca-file": Flags.string({
      description: "PEM file with CA certificates. Clients must present a certificate signed by one of them.",
      helpValue: "<file>",
    }),
    "tls-min-version": Flags.string({
      description: "Minimum TLS version accepted from clients.",
      options: Object.keys(tlsVersions),
      default: "TLS1.2",
    }),
    "tls-max-version": Flags.string({
      description: "Maximum TLS version accepted from clients.",
      options: Object.keys(tlsVersions),
      default: "TLS1.3",
    }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(GrpcProxyCommand, dropUnsupportedFlags(this.argv));
    const out = this.outputFor(flags);
    const ignored = ignoredFlagsIn(flags);
    if (ignored.length > 0) out.notice(`ignoring flags that have no effect: --${ignored.join(", --")}`);
    const tls = await tlsOf(flags);
    const syncMs = parseDuration(flags["endpoints-auto-sync-interval"]);
    // The proxy forwards requests unchanged, so it could enforce neither a namespace nor a read-only context.
    if (flags.context !== undefined)
      throw new UsageError(
        "this proxy does not support --context",
        "specify the members' addresses with --endpoints",
      );
    const { library, options } = await this.connect({ ...flags, context: null });
    assertNoCommonName(options);
    const stopped = Promise.race([stopRequested(), containUncaughtExceptions()]);
    const endpoints = library.parseEndpoints(options.endpoints ?? "127.0.0.1:2379");
    const { host, port } = parseListenAddress(flags["listen-addr"]);
    await assertNoSelfEndpoint(endpoints, { host, port });
    const members = new ProxyMembers(library, options, endpoints);
    const upstream = new ProxyUpstream(endpoints, options.tls);
    const advertised = flags["advertise-client-url"] ?? flags["listen-addr"];
    const proxy = new GrpcProxy({
      upstream,
      tls,
      concurrentStreamsMax: flags["max-concurrent-streams"] || HTTP2_SETTING_MAX,
      advertisedUrl: advertised === "" ? undefined : advertised,
      checkHealth: () => members.checkHealth(),
      log: errorLogger((text) => out.notice(text)),
      warn: (message) => out.notice(message),
    });
    const listening = await proxy.listen(host, port).catch((error: Error) => {
      throw new UsageError(`cannot listen: ${error.message}`, "choose another --listen-addr");
    });
    out.notice(`started gRPC proxy on ${host}:${listening}`);
    void notifySystemdReady((text) => out.notice(text));
    const sync = async (): Promise<void> => {
      const updated = await members.refreshEndpoints((endpoint) =>
        isSelfEndpoint(endpoint, { host, port: listening }),
      );
      if (updated === undefined) return;
      upstream.setEndpoints(updated);
      out.notice(
        `updated the endpoints from the cluster's member list: ${updated.map(({ name }) => name).join()}`,
      );
    };
    let isStopping = false;
    const failed = (error: Error): void => {
      // Stopping the proxy cancels a refresh that is in progress.
      if (!isStopping) out.notice(`cannot refresh the endpoints: ${error.message}`);
    };
    const timer = syncMs === 0 ? undefined : new SystemClock().every(syncMs, () => void sync().catch(failed));
    const users = { proxy, upstream, members };
    const reloadTimer = startCertificateReload(flags, [tls, options.tls], users, (text) => out.notice(text));
    const failure = await stopped;
    isStopping = true;
    timer?.cancel();
    clearInterval(reloadTimer);
    proxy.close();
    members.close();
    if (failure !== undefined) throw failure;
  }
}

const RELOAD_INTERVAL_MS = 5_000;
const pemFlags = { ca: "--trusted-ca-file", cert: "--cert-file", key: "--key-file" };

interface ListenerFlags {
  readonly "cert-file"?: string | undefined;
  readonly "key-file"?: string | undefined;
  readonly "trusted-ca-file"?: string | undefined;
  readonly "tls-min-version": string;
  readonly "tls-max-version": string;
}

export async function tlsOf(flags: ListenerFlags): Promise<ProxyTls | undefined> {
  const { "cert-file": cert, "key-file": key, "trusted-ca-file": ca } = flags;
  if (cert === undefined || key === undefined) {
    if (cert === key && ca === undefined) return undefined;
    throw new UsageError(
      "TLS requires both --cert-file and --key-file",
      "specify both --cert-file and --key-file, or omit all TLS files",
    );
  }
  return {
    ...(await readPair(cert, key, pemFlags)),
    ca: ca === undefined ? undefined : await readCaFile(ca, pemFlags),
    minVersion: tlsVersions[flags["tls-min-version"]]!,
    maxVersion: tlsVersions[flags["tls-max-version"]]!,
  };
}

/** The TLS settings for the client-facing listener and for the connections to members. */
type Certificates = readonly [ProxyTls | undefined, TlsOptions | undefined];

interface CertificateUsers {
  readonly proxy: GrpcProxy;
  readonly upstream: ProxyUpstream;
  readonly members: ProxyMembers;
}

/**
 * Periodically rereads the certificate files and applies them if they have changed. Files that fail
 * validation, such as a key that does not match its certificate yet, are reported and the previous
 * certificates stay in use.
 */
function startCertificateReload(
  flags: ListenerFlags & ConnectionFlagValues,
  first: Certificates,
  { proxy, upstream, members }: CertificateUsers,
  warn: (text: string) => void,
): NodeJS.Timeout {
  let lastWarning = "";
  let last = first;
  const reload = async (): Promise<void> => {
    const listening = await tlsOf(flags);
    const dialling = await toTlsOptions(flags, { environment: process.env, context: {} });
    if (isDeepStrictEqual([listening, dialling], last)) return;
    if (dialling !== undefined) assertNoCommonName({ tls: dialling });
    last = [listening, dialling];
    members.setTls(dialling);
    lastWarning = "";
    await Promise.all([listening && proxy.setTls(listening), upstream.setTls(dialling)]);
  };
  return setInterval(() => {
    reload().catch(({ message }: Error) => {
      if (message !== lastWarning)
        warn(`certificate reload failed; keeping the previous certificates: ${message}`);
      lastWarning = message;
    });
  }, RELOAD_INTERVAL_MS);
}

/**
 * Throws UsageError if the proxy's client certificate has a common name (CN). Members can treat the CN as a
 * user name, so every client of the proxy would be authenticated as that user.
 */
function assertNoCommonName({ tls }: CliConnectOptions): void {
  if (tls?.cert === undefined || !hasCommonName(tls.cert)) return;
  throw new UsageError(
    "the --cert certificate has a common name, so every client of the proxy would be authenticated as that user",
    "set --cert to a certificate whose subject has no common name (CN)",
  );
}

/** Returns whether the certificate's subject has a common name in any position. */
function hasCommonName(cert: Buffer | string): boolean {
  return [new X509Certificate(cert).toLegacyObject().subject?.CN].flat().some(Boolean);
}
