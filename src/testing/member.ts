/**
 * One member of a test cluster: its server, the TCP proxies in front of its ports, and the faults that a test
 * has injected.
 */

import type { Socket } from "node:net";
import type { FsFile, OpenOptions } from "../lib/fs/fs.ts";
import { FROM_HEADER, NodeFs, type RunningServer } from "../server/index.ts";
import type { CutOffClients } from "./cut-off-clients.ts";
import { Incarnation, type IncarnationOptions } from "./incarnation.ts";
import { type Route, TcpProxy } from "./proxy.ts";
import type { TestMember } from "./types.ts";

/** Size of a WAL segment. A new segment is filled with zeros, so a small one makes the start faster. */
const SEGMENT_BYTES = 256 * 1024;
const SENDER_PATTERN = new RegExp(`^${FROM_HEADER}: ([0-9a-f]+)\r$`, "im");

/** The data and callbacks that a test cluster provides to each of its members. */
export interface MemberHost {
  readonly members: readonly Member[];
  readonly log: IncarnationOptions["log"];
  readonly cutOffClients: CutOffClients;
  flagsFor(member: Member): IncarnationOptions["flags"];
  /** Throws if the cluster is closed. */
  assertOpen(call: string): void;
  /** Waits until every member that can reach a majority serves clients. */
  waitUntilServing(call: string): Promise<void>;
  onFatal(error: Error, member: Member): void;
}

export class Member implements TestMember {
  readonly name: string;
  id = 0n;
  endpoint = "";
  peerUrl = "";
  /** The running server. Undefined while the member is starting or stopped. */
  server: RunningServer | undefined;
  readonly #host: MemberHost;
  readonly #clientProxy = new TcpProxy((_, socket) => this.#routeFromClient(socket));
  readonly #peerProxy = new TcpProxy((head) => this.#routeFromPeer(head));
  #incarnation: Incarnation | undefined;
  /** Settles when this member's previous server has stopped, so that a new one can use the data directory. */
  #stopped: Promise<void> = Promise.resolve();
  /**
   * Number of calls to kill(), including those made by restart(). A restart compares it to detect that the
   * member was killed again while its old server was stopping.
   */
  #kills = 0;
  #isIsolated = false;

  constructor(name: string, host: MemberHost) {
    this.name = name;
    this.#host = host;
  }

  /** True unless this test member is stopped, paused or isolated from the other members. */
  get isReachable(): boolean {
    return this.isActive && !(this.#isIsolated && this.#host.members.length > 1);
  }

  /** True unless this test member is stopped or paused. A member that is still starting counts as active. */
  get isActive(): boolean {
    return this.#incarnation !== undefined && !this.#isPaused;
  }

  get #isPaused(): boolean {
    return this.#incarnation?.clock.isPaused ?? false;
  }

  async openPorts(): Promise<void> {
    this.endpoint = await this.#clientProxy.listen();
    this.peerUrl = `http://${await this.#peerProxy.listen()}`;
  }

  /**
   * Starts this member's server. Resolves once it listens for peers, which needs no quorum, and rejects if
   * the start fails before that. A later failure is reported to the cluster as fatal.
   */
  start(): Promise<void> {
    const listening = Promise.withResolvers<void>();
    let isListening = false;
    const incarnation = new Incarnation({
      flags: this.#host.flagsFor(this),
      log: this.#host.log,
      fs: new ScratchFs(),
      segmentBytes: SEGMENT_BYTES,
      onPeerPorts: (id, [port]) => {
        this.id = id;
        if (this.#incarnation === incarnation) this.#peerProxy.targetPort = port;
        isListening = true;
        listening.resolve();
      },
    });
    this.#incarnation = incarnation;
    const fail = (error: Error): void => {
      listening.reject(error);
      if (this.#incarnation !== incarnation) return;
      // The fatal error is reported instead of any error that the broken member causes while it stops.
      this.kill().catch(() => {});
      if (isListening) this.#host.onFatal(error, this);
    };
    void incarnation.fatal.then(fail);
    incarnation.ready.then((server) => {
      if (this.#incarnation !== incarnation) return;
      this.server = server;
      this.#clientProxy.targetPort = Number(server.addresses.client[0]?.split(":")[1]);
    }, fail);
    return listening.promise;
  }

  kill(): Promise<void> {
    const incarnation = this.#incarnation;
    this.#kills++;
    if (incarnation === undefined) return this.#stopped;
    this.#incarnation = undefined;
    this.server = undefined;
    // The connections are cut first, so that nothing that the server does while it stops can be observed.
    this.#clientProxy.targetPort = undefined;
    this.#peerProxy.targetPort = undefined;
    this.#updateRoutes();
    this.#stopped = incarnation.stop("kill");
    return this.#stopped;
  }

  async restart(): Promise<void> {
    this.#host.assertOpen("restart");
    const stopped = this.kill();
    const kills = this.#kills;
    await stopped;
    if (kills !== this.#kills)
      throw new Error(`restart: member ${this.name} was killed or restarted again before it could start`);
    await this.start();
    await this.#host.waitUntilServing("restart");
  }

  async pause(): Promise<void> {
    if (this.#incarnation === undefined)
      throw new Error(`pause: member ${this.name} is not running; call restart() first`);
    this.#incarnation.clock.pause();
    this.#updateRoutes();
  }

  async resume(): Promise<void> {
    this.#incarnation?.clock.resume();
    this.#updateRoutes();
  }

  async isolate(): Promise<void> {
    this.#isIsolated = true;
    this.#updateRoutes();
  }

  async heal(): Promise<void> {
    this.#isIsolated = false;
    this.#updateRoutes();
  }

  dropClientConnections(): void {
    this.#clientProxy.resetConnections();
  }

  /** Stalls or relays each client connection, after a client has been cut off or reconnected. */
  updateClientRoutes(): void {
    this.#clientProxy.update();
  }

  async close(): Promise<void> {
    await this.kill().finally(() => Promise.all([this.#clientProxy.close(), this.#peerProxy.close()]));
  }

  #routeFromClient(socket: Socket): Route {
    const isCutOff = this.#host.cutOffClients.checkFor(socket);
    return () => (isCutOff() || this.#isPaused ? "hold" : "forward");
  }

  /**
   * Returns the callback that decides whether a connection to this test member's peer port is relayed, stalled
   * or closed. `head` holds the first bytes of the HTTP request, whose headers identify the sending member in
   * Raft traffic. Other peer requests are relayed even while this member is isolated.
   */
  #routeFromPeer(head: Buffer): Route {
    const senderId = SENDER_PATTERN.exec(head.toString("latin1"))?.[1];
    const sender = this.#host.members.find(({ id }) => id.toString(16) === senderId);
    if (sender === undefined) {
      const isRaft = senderId !== undefined;
      return () => (this.#isPaused || (isRaft && this.#isIsolated) ? "hold" : "forward");
    }
    const incarnation = sender.#incarnation;
    return () => {
      if (incarnation === undefined || sender.#incarnation !== incarnation) return "reset";
      return this.isReachable && sender.isReachable ? "forward" : "hold";
    };
  }

  #updateRoutes(): void {
    this.#clientProxy.update();
    for (const member of this.#host.members) member.#peerProxy.update();
  }
}

/**
 * Uses the real file system, but skips fsync. The data survives the restart of a member, which is all that a
 * test cluster needs, but not a power failure.
 */
class ScratchFs extends NodeFs {
  constructor() {
    super(process.platform, false);
  }

  override async open(path: string, options: OpenOptions): Promise<FsFile> {
    const file = await super.open(path, { ...options, durable: false });
    return Object.assign(file, { sync: async () => {} });
  }

  override async syncDirectory(): Promise<void> {}
}
