/**
 * Implements `metastore grpc-proxy`, which runs a gRPC proxy that gives clients a single address for the
 * cluster.
 */

import { Args, Flags } from "@oclif/core";
import { ConnectedCommand, notifySystemdReady, parseDuration, stopRequested } from "../cli/index.ts";
import { parseListenAddress } from "../cli/input/listen-address.ts";
import { GrpcProxy } from "../cli/proxy/grpc-proxy.ts";
import { dropUnsupportedFlags, ignoredFlags, ignoredFlagsIn } from "../cli/proxy/proxy-flags.ts";
import { ProxyMembers } from "../cli/proxy/proxy-members.ts";
import { assertNoCommonName, startCertificateReload, tlsOf, tlsVersions } from "../cli/proxy/proxy-tls.ts";
import { ProxyUpstream } from "../cli/proxy/proxy-upstream.ts";
import { assertNoSelfEndpoint, isSelfEndpoint } from "../cli/proxy/self-address.ts";
import { SystemClock } from "../lib/clock.ts";
import { UsageError } from "../lib/errors.ts";
import { containUncaughtExceptions } from "../lib/exceptions/uncaught-exceptions.ts";
import { limits } from "../lib/limits.ts";
import { errorLogger } from "../lib/logger.ts";

const HTTP2_SETTING_MAX = 2 ** 32 - 1;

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
    const failed = (error: Error): void => out.notice(`cannot refresh the endpoints: ${error.message}`);
    const timer = syncMs === 0 ? undefined : new SystemClock().every(syncMs, () => void sync().catch(failed));
    const users = { proxy, upstream, members };
    const reloadTimer = startCertificateReload(flags, [tls, options.tls], users, (text) => out.notice(text));
    const failure = await stopped;
    timer?.cancel();
    clearInterval(reloadTimer);
    proxy.close();
    members.close();
    if (failure !== undefined) throw failure;
  }
}
