/** Implements `startServer`, which runs one durable member inside an application. */

import { resolve } from "node:path";
import { NodeFs } from "../server/index.ts";
import { Clients } from "./clients.ts";
import { Incarnation } from "./incarnation.ts";
import { checkArgument, checkOptions, checkReservedFlags, integerRule, type Rule } from "./options.ts";
import type { EmbeddedServer, ServerOptions } from "./types.ts";

type Flags = NonNullable<ServerOptions["flags"]>;

const rules = {
  dataDir: ["a path", (value) => typeof value === "string" && value !== ""],
  port: integerRule(0, 65_535),
  signal: ["an AbortSignal", (value) => value instanceof AbortSignal],
} satisfies Record<string, Rule>;

/**
 * The server flags that set a member's peer address. If none is given, an embedded server listens for peers on
 * a free port.
 */
const peerFlags = ["listen-peer-urls", "initial-advertise-peer-urls", "initial-cluster", "cluster"];

/**
 * Starts a durable member in the calling process, with the same guarantees as `metastore serve`. By default,
 * it listens on free ports of 127.0.0.1. It installs no signal handlers, changes no V8 flags and prints
 * nothing.
 *
 * @param options - The data directory, the port and further server flags.
 * @returns The server, once it serves clients. It keeps the process alive until it is closed.
 * @throws `UsageError` if a flag is invalid, a port is in use or the data directory is locked.
 * @throws TypeError if an option is unknown or invalid, or if `flags` has a flag that this function sets
 *   itself, such as `data-dir`.
 * @throws The reason of `options.signal`, if the signal cancels the start.
 *
 * @example
 * ```ts
 * const server = await startServer({ dataDir: "./store" });
 * await server.connect().put("greeting", "hello");
 * await server.close();
 * ```
 *
 * @experimental
 */
export async function startServer(options: ServerOptions): Promise<EmbeddedServer> {
  checkOptions("startServer", options, rules);
  checkArgument("startServer", "dataDir", options.dataDir, rules.dataDir);
  const { log, onFatal, signal } = options;
  signal?.throwIfAborted();
  const member = new Incarnation({ flags: flagsOf(options), log, fs: new NodeFs(process.platform, false) });
  let failure: Error | undefined;
  const kill = (): Promise<void> => member.stop("kill").catch(() => {});
  const failed = member.fatal.then((error) => {
    failure = error;
    return kill().then(() => error);
  });
  signal?.addEventListener("abort", kill);
  const server = await member.ready.catch((error: Error) => error);
  signal?.removeEventListener("abort", kill);
  if (!("addresses" in server) || failure !== undefined || signal?.aborted) {
    await kill();
    throw signal?.aborted ? signal.reason : (failure ?? server);
  }
  void failed.then((error) => onFatal?.(error, member.name));

  const endpoints = server.addresses.client;
  const clients = new Clients(endpoints);
  let closing: Promise<void> | undefined;
  const shutDown = async (): Promise<void> => {
    await member.stop("close").finally(() => clients.destroy());
    if (failure !== undefined && onFatal === undefined) throw failure;
  };
  const close = (): Promise<void> => {
    closing ??= shutDown();
    return closing;
  };
  return { endpoints, connect: (given) => clients.connect(given), close, [Symbol.asyncDispose]: close };
}

function flagsOf({ dataDir, port, flags = {} }: ServerOptions): Flags {
  const clientFlags = ["listen-client-urls", "grpc-addr"];
  const reserved = ["data-dir", "config-file", "log-outputs", ...(port === undefined ? [] : clientFlags)];
  checkReservedFlags("startServer", flags, reserved);
  const hasAny = (names: readonly string[]): boolean => names.some((name) => name in flags);
  return {
    ...(hasAny(clientFlags) ? {} : { "listen-client-urls": `http://127.0.0.1:${port ?? 0}` }),
    ...(hasAny(peerFlags) ? {} : { "listen-peer-urls": "http://127.0.0.1:0" }),
    ...withAbsolutePaths({ ...flags, "data-dir": dataDir }),
  };
}

/**
 * Resolves the paths that a member keeps using after its start, because the application may change its working
 * directory. They are its directories and its TLS files.
 */
function withAbsolutePaths(flags: Flags): Flags {
  const entries = Object.entries(flags).map(([name, value]) => {
    const isPath = /-(dir|file)$/.test(name) && typeof value === "string" && value !== "";
    return [name, isPath ? resolve(value) : value] as const;
  });
  return Object.fromEntries(entries);
}
