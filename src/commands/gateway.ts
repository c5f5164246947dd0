/**
 * Implements `metastore gateway`, which runs a TCP proxy that gives clients a single address for the cluster.
 */

import { Args, Flags } from "@oclif/core";
import { BaseCommand, notifySystemdReady, parseDuration, stopRequested } from "../cli/index.ts";
import { parseListenAddress } from "../cli/input/listen-address.ts";
import { assertNoSelfEndpoint } from "../cli/proxy/self-address.ts";
import { type GatewayTarget, TcpGateway } from "../cli/proxy/tcp-gateway.ts";
import { UsageError } from "../lib/errors.ts";
import { containUncaughtExceptions } from "../lib/exceptions/uncaught-exceptions.ts";
import { errorLogger } from "../lib/logger.ts";

export default class Gateway extends BaseCommand {
  static override readonly isService = true;
  static override summary = "Run a TCP proxy for the cluster.";
  static override description =
    `Gives a single address to clients that cannot use several endpoints. Connections are forwarded to the endpoints in round-robin order, and an endpoint that fails is tried last for --retry-delay. Traffic is forwarded unchanged: the members handle TLS and authentication.

For compatibility with etcd, "gateway start" is also accepted.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> --endpoints n1:2379,n2:2379,n3:2379",
    "<%= config.bin %> <%= command.id %> --endpoints n1:2379,n2:2379 --listen-addr 127.0.0.1:2379",
  ];
  static override args = {
    start: Args.string({
      ignoreStdin: true,
      description: "Optional and ignored; accepted for compatibility with etcd.",
      options: ["start"],
    }),
  };
  static override flags = {
    endpoints: Flags.string({
      description: "Comma-separated addresses of the members to forward connections to.",
      helpValue: "<host:port>,...",
      default: "127.0.0.1:2379",
    }),
    "listen-addr": Flags.string({
      description: "Address to listen on.",
      helpValue: "<host:port>",
      default: "127.0.0.1:23790",
    }),
    "retry-delay": Flags.string({
      description: "How long to prefer other members after a member has failed.",
      helpValue: "<duration>",
      default: "1m",
    }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Gateway);
    const out = this.outputFor(flags);
    const { parseEndpoints } = await import("../client/index.ts");
    const endpoints = parseEndpoints(flags.endpoints);
    const stopped = Promise.race([stopRequested(), containUncaughtExceptions()]);
    const gateway = new TcpGateway({
      targets: endpoints.map(({ name }) => targetOf(name)),
      retryMs: parseDuration(flags["retry-delay"]),
      log: errorLogger((text) => out.notice(text)),
      onUnavailable: (target, reason) => out.notice(`${nameOf(target)} is marked as unavailable: ${reason}`),
    });
    const { host, port } = parseListenAddress(flags["listen-addr"]);
    await assertNoSelfEndpoint(endpoints, { host, port });
    const listening = await gateway.listen(host, port).catch((error: Error) => {
      throw new UsageError(`cannot listen: ${error.message}`, "choose another --listen-addr");
    });
    out.notice(`ready to proxy client requests on ${host}:${listening}`);
    void notifySystemdReady((text) => out.notice(text));
    const failure = await stopped;
    gateway.close();
    if (failure !== undefined) throw failure;
  }
}

function targetOf(endpoint: string): GatewayTarget {
  const [, path] = /^unixs?:\/\/(.+)$/.exec(endpoint) ?? [];
  return path === undefined ? parseListenAddress(endpoint) : { path };
}

function nameOf(target: GatewayTarget): string {
  return "path" in target ? target.path : `${target.host}:${target.port}`;
}
