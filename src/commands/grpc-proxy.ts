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
import { limits } from "../lib/limits.ts";

export default class GrpcProxyCommand extends ConnectedCommand {
  static override readonly isService = true;
  static override summary = "Hand gRPC calls on to the members of a cluster, from one address.";
  static override description =
    `For programs that can be given one address only, and to have TLS end there. Each client goes to one of the --endpoints, and to the next when that is lost or silent; clients that ask for the members are told of the proxy. GET /health says whether a member can be read. The proxy accepts at most ${limits.proxyConnectionsMax} connections, or about half of its file descriptor limit if that is lower.

A certificate of the proxy's own (--cert) must have no common name: every caller would be that user. Users sign in with their passwords, as always.

The word start may stand behind it, as in etcd. Namespaces, the resolver's prefix and leasing are not there.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> --endpoints n1:2379,n2:2379,n3:2379",
    "<%= config.bin %> <%= command.id %> --endpoints n1:2379 --listen-addr 0.0.0.0:2379 --advertise-client-url proxy.example:2379",
  ];
  static override args = {
    start: Args.string({
      ignoreStdin: true,
      description: "The word that etcd has here",
      options: ["start"],
    }),
  };
  static override flags = {
    ...ignoredFlags,
    "listen-addr": Flags.string({
      description: "Where to listen",
      helpValue: "<host:port>",
      default: "127.0.0.1:23790",
    }),
    "advertise-client-url": Flags.string({
      description:
        "Where clients reach it; the --listen-addr unless set, and empty to tell them of the members",
      helpValue: "<host:port>",
    }),
    "endpoints-auto-sync-interval": Flags.string({
      description: "How often to ask the cluster for its members; 0s: never",
      helpValue: "<duration>",
      default: "0s",
    }),
    "cert-file": Flags.string({ description: "Certificate to show clients, in PEM", helpValue: "<file>" }),
    "key-file": Flags.string({ description: "Its key", helpValue: "<file>" }),
    "trusted-ca-file": Flags.string({
      description: "Clients must have a certificate of these authorities",
      helpValue: "<file>",
    }),
    "tls-min-version": Flags.string({
      description: "Oldest TLS that clients may speak",
      options: Object.keys(tlsVersions),
      default: "TLS1.2",
    }),
    "tls-max-version": Flags.string({
      description: "Newest TLS that clients may speak",
      options: Object.keys(tlsVersions),
      default: "TLS1.3",
    }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(GrpcProxyCommand, dropUnsupportedFlags(this.argv));
    const out = this.outputFor(flags);
    const ignored = ignoredFlagsIn(flags);
    if (ignored.length > 0) out.notice(`these do nothing here: --${ignored.join(", --")}`);
    const tls = await tlsOf(flags);
    const syncMs = parseDuration(flags["endpoints-auto-sync-interval"]);
    const { library, options } = await this.connect(flags);
    assertNoCommonName(options);
    const stopped = stopRequested();
    const endpoints = library.parseEndpoints(options.endpoints ?? "127.0.0.1:2379");
    const { host, port } = parseListenAddress(flags["listen-addr"]);
    await assertNoSelfEndpoint(endpoints, { host, port });
    const members = new ProxyMembers(library, options, endpoints);
    const upstream = new ProxyUpstream(endpoints, options.tls);
    const advertised = flags["advertise-client-url"] ?? flags["listen-addr"];
    const proxy = new GrpcProxy({
      ...{ upstream, tls, advertisedUrl: advertised === "" ? undefined : advertised },
      checkHealth: () => members.checkHealth(),
      warn: (message) => out.notice(message),
    });
    const listening = await proxy.listen(host, port).catch((error: Error) => {
      throw new UsageError(`cannot listen: ${error.message}`, "choose another --listen-addr");
    });
    out.notice(`started gRPC proxy on ${host}:${listening}`);
    void notifySystemdReady((text) => out.notice(text));
    const sync = async (): Promise<void> => {
      const news = await members.refreshEndpoints((endpoint) =>
        isSelfEndpoint(endpoint, { host, port: listening }),
      );
      if (news === undefined) return;
      upstream.setEndpoints(news);
      out.notice(`the members are at ${news.map(({ name }) => name).join()}`);
    };
    const failed = (error: Error): void => out.notice(`the members are not known: ${error.message}`);
    const timer = syncMs === 0 ? undefined : new SystemClock().every(syncMs, () => void sync().catch(failed));
    const users = { proxy, upstream, members };
    const renewal = startCertificateReload(flags, [tls, options.tls], users, (text) => out.notice(text));
    await stopped;
    timer?.cancel();
    clearInterval(renewal);
    proxy.close();
    members.close();
  }
}
