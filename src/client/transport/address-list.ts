/**
 * Resolves an endpoint's host name, and chooses the address for each connection attempt. grpc-js would always
 * prefer the first address, even if the member there is partitioned, and would keep outdated addresses for as long
 * as connecting to them hangs.
 */

import { promises as dns } from "node:dns";
import { isIP, type NetConnectOpts } from "node:net";
import { experimental } from "@grpc/grpc-js";
import type { ClientClock, Timer } from "../clock.ts";
import type { HostLookup } from "../options.ts";
import type { Endpoint } from "./endpoint.ts";

/** Minimum time between two lookups of a host name, in milliseconds. */
const lookupIntervalMs = 1_000;
/** Maximum time to wait for a lookup if the result of an earlier one is available, in milliseconds. */
const lookupWaitMsMax = 250;

const unresolvedScheme = "metastore";

/** A grpc-js resolver that passes the host name on unresolved. */
class PassThroughResolver implements experimental.Resolver {
  readonly #report: () => void;
  /** True if the address has been reported since the channel was last idle. */
  #isReported = false;

  constructor({ path }: experimental.GrpcUri, listener: experimental.ResolverListener) {
    const { host, port } = experimental.splitHostPort(path)!;
    const endpoints = experimental.statusOrFromValue([{ addresses: [{ host, port: port! }] }]);
    this.#report = () => listener(endpoints, {}, null, "");
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  updateResolution(): void {
    if (this.#isReported) return;
    this.#isReported = true;
    setImmediate(() => this.#isReported && this.#report());
  }

  destroy(): void {
    this.#isReported = false;
  }
}

experimental.registerResolver(unresolvedScheme, PassThroughResolver);

/** The addresses of one endpoint. */
export class AddressList {
  /** The target for the endpoint's gRPC channels. */
  readonly target: string;
  /** Number of repeated attempts at a silent address since the last established connection. It sets the backoff. */
  silenceCount = 0;
  readonly #clock: ClientClock;
  readonly #lookUpHost: HostLookup;
  /** The known addresses, starting with the one that was used longest ago. */
  #hosts: string[] = [];
  #lookup: Promise<void> | undefined;
  #nextLookupMs = Number.NEGATIVE_INFINITY;
  #lookupErrorCode: string | undefined;

  constructor(
    { target }: Endpoint,
    clock: ClientClock,
    lookUpHost: HostLookup = (name) => dns.lookup(name, { all: true }),
  ) {
    const host = experimental.splitHostPort(target.replace(/^dns:/, ""))?.host;
    const isName = target.startsWith("dns:") && host !== undefined && isIP(host) === 0;
    this.target = isName ? target.replace("dns", unresolvedScheme) : target;
    this.#clock = clock;
    this.#lookUpHost = lookUpHost;
  }

  /**
   * Returns the address for the next connection attempt, and adds its host to `tried`. An IP address or the path
   * of a Unix socket is returned unchanged.
   *
   * @throws Error if the host name has never been resolved.
   */
  async next(address: NetConnectOpts, tried: Set<string>): Promise<NetConnectOpts> {
    if ("path" in address || isIP(address.host!) !== 0) return address;
    await this.#refresh(address.host!);
    const host = this.#hosts.find((each) => !tried.has(each)) ?? this.#hosts[0];
    if (host === undefined)
      throw new Error(`Name resolution failed for ${address.host}: ${this.#lookupErrorCode}`);
    this.markUsed(host);
    tried.add(host);
    return { ...address, host };
  }

  /** True while the first lookup of the host name has not finished. */
  get isResolving(): boolean {
    return this.#lookup !== undefined && this.#hosts.length === 0;
  }

  hasOtherThan(tried: ReadonlySet<string>): boolean {
    return this.#hosts.some((host) => !tried.has(host));
  }

  /** Makes the next connection try all other addresses before `host`. */
  markUsed(host: string): void {
    if (this.#hosts.includes(host)) this.#hosts = [...this.#hosts.filter((each) => each !== host), host];
  }

  async #refresh(name: string): Promise<void> {
    if (this.#lookup === undefined && this.#clock.nowMs() < this.#nextLookupMs) return;
    this.#lookup ??= this.#lookUp(name).finally(() => {
      this.#lookup = undefined;
      this.#nextLookupMs = this.#clock.nowMs() + lookupIntervalMs;
    });
    let timer: Timer | undefined;
    await new Promise<void>((resolve) => {
      void this.#lookup!.then(resolve);
      if (this.#hosts.length > 0) timer = this.#clock.after(lookupWaitMsMax, resolve, { isUnref: true });
    });
    timer?.cancel();
  }

  /** Updates the addresses. If the lookup fails, the previous addresses stay in use. */
  async #lookUp(name: string): Promise<void> {
    try {
      const found = new Set((await this.#lookUpHost(name)).map(({ address }) => address));
      const known = this.#hosts.filter((host) => found.delete(host));
      this.#hosts = [...found, ...known];
    } catch (error) {
      this.#lookupErrorCode = (error as NodeJS.ErrnoException).code;
    }
  }
}
