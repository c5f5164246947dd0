/**
 * Fixtures for the peer transport tests: members on loopback sockets, recording stubs, and helpers for raw
 * connections.
 */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import type { Member } from "../../../../src/codec/index.ts";
import { SystemClock } from "../../../../src/lib/clock.ts";
import type { LogFields, Logger } from "../../../../src/lib/logger.ts";
import { noMetrics } from "../../../../src/lib/metrics/metrics.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import {
  type IdentityInfo,
  type Peer,
  type PeerHandler,
  type StopReason,
  unknownIdentityInfo,
} from "../../../../src/server/node/index.ts";
import {
  createPeerNetwork,
  PeerMetrics,
  type PeerNetworkOptions,
  type SocketPeerNetwork,
} from "../../../../src/server/peer/index.ts";
import {
  emptyConfState,
  type Message,
  type MessageType,
  messageType,
} from "../../../../src/server/raft/index.ts";
import type { StateSnapshot } from "../../../../src/server/state/index.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { type PeerFlags, peerConfig } from "../../../support/peer-config.ts";

export const CLUSTER_ID = 0xfeed_0000_0000_0001n;

/**
 * Short delays between attempts. Timeouts keep their production values, because a short one closes healthy connections
 * when the host pauses the process. A test of a timeout sets that timeout itself.
 */
const quickLimits = {
  redialMsMin: 5,
  redialMsMax: 40,
  dialStaggerMs: 200,
  closeGraceMs: 100,
} as const;

const noMessage: Omit<Message, "type" | "from" | "to"> = {
  term: 0,
  logTerm: 0,
  index: 0,
  entries: [],
  commit: 0,
  reject: false,
  rejectHint: 0,
  readTerm: 0,
  context: Buffer.alloc(0),
  hardState: undefined,
  snapshot: undefined,
  responses: [],
};

export function message(
  type: MessageType,
  from: bigint,
  to: bigint,
  fields: Partial<Omit<Message, "type" | "from" | "to">> = {},
): Message {
  return { ...noMessage, type, from, to, ...fields };
}

export function snapshotMessage(from: bigint, to: bigint, index = 7, term = 3): Message {
  const metadata = { confState: { ...emptyConfState, voters: [from, to] }, index, term };
  return message(messageType.snap, from, to, { term, snapshot: { metadata, data: Buffer.alloc(0) } });
}

/** Returns a state snapshot with the given chunks that counts how often it is closed. */
export function stateOf(chunks: StateSnapshot["chunks"]): StateSnapshot & { readonly closes: () => number } {
  let closes = 0;
  return {
    chunks,
    close: () => {
      closes++;
    },
    closes: () => closes,
  };
}

/** A PeerHandler that records every event from the network. */
export class RecordingHandler implements PeerHandler {
  readonly messages: Message[] = [];
  readonly unreachables: bigint[] = [];
  readonly gonePeers: bigint[] = [];
  readonly snapshotsSent: { peer: bigint; succeeded: boolean }[] = [];
  readonly snapshots: { message: Message; chunks: Buffer[] }[] = [];
  readonly stops: StopReason[] = [];
  /** The behaviour of `receiveSnapshot`. Tests can replace it, and likewise `onCall` for `handleCall`. */
  onSnapshot: PeerHandler["receiveSnapshot"] = async (received, chunks) => {
    const all: Buffer[] = [];
    for await (const chunk of chunks) all.push(Buffer.from(chunk));
    this.snapshots.push({ message: received, chunks: all });
  };
  onCall: PeerHandler["handleCall"] = async (_from, method, body) =>
    Buffer.concat([Buffer.from(`${method}:`), body]);

  receive(messages: readonly Message[]): void {
    this.messages.push(...messages);
  }

  receiveSnapshot(...given: Parameters<PeerHandler["receiveSnapshot"]>): Promise<void> {
    return this.onSnapshot(...given);
  }

  peerExited(peer: bigint): void {
    this.gonePeers.push(peer);
  }

  unreachable(peer: bigint): void {
    this.unreachables.push(peer);
  }

  snapshotSent(peer: bigint, succeeded: boolean): void {
    this.snapshotsSent.push({ peer, succeeded });
  }

  handleCall(from: bigint, method: string, body: Uint8Array): Promise<Uint8Array> {
    return this.onCall(from, method, body);
  }

  mustStop(reason: StopReason): void {
    this.stops.push(reason);
  }
}

export class RecordingLog implements Logger {
  readonly lines: { level: string; message: string; fields: LogFields }[] = [];
  debug(): void {}
  info(text: string, fields: LogFields = {}): void {
    this.lines.push({ level: "info", message: text, fields });
  }
  warn(text: string, fields: LogFields = {}): void {
    this.lines.push({ level: "warn", message: text, fields });
  }
  error(text: string, fields: LogFields = {}): void {
    this.lines.push({ level: "error", message: text, fields });
  }

  count(text: string): number {
    return this.lines.filter((line) => line.message === text).length;
  }
}

export interface TestMember {
  readonly id: bigint;
  readonly network: SocketPeerNetwork;
  readonly handler: RecordingHandler;
  readonly log: RecordingLog;
  readonly metrics: PeerMetrics;
  readonly url: string;
  /** The membership that this member reports. */
  readonly members: Member[];
  /** Ids that this member considers removed from the cluster. */
  readonly removedIds: Set<bigint>;
  /** The cluster version that this member reports. */
  clusterVersion: number;
  identityInfo: IdentityInfo;
  hasLeaderContact: boolean;
}

/** Creates test members that listen on real loopback sockets. `close` shuts them all down. */
export class PeerFixture {
  readonly #open: SocketPeerNetwork[] = [];

  async member(id: bigint, options: Partial<PeerNetworkOptions> & PeerFlags = {}): Promise<TestMember> {
    const log = new RecordingLog();
    const metrics = new PeerMetrics(noMetrics, id, 100);
    const removedIds = new Set<bigint>();
    const members: Member[] = [];
    const member = { clusterVersion: 0, identityInfo: unknownIdentityInfo, hasLeaderContact: true };
    const network = await createPeerNetwork({
      identity: { memberId: id, clusterId: CLUSTER_ID },
      config: peerConfig(options),
      isIdFromFlags: true,
      tls: undefined,
      clock: new SystemClock(),
      prng: createPrng(Number(id % 1_000n)),
      log,
      serverVersion: "3.7.0",
      versionKnown: 1,
      status: () => ({
        members: () => members,
        isRemoved: (each) => removedIds.has(each),
        clusterVersion: member.clusterVersion,
        identityInfo: member.identityInfo,
        isHealthy: true,
        hasLeaderContact: member.hasLeaderContact,
      }),
      metrics,
      ...options,
      limits: { ...quickLimits, ...options.limits },
    });
    this.#open.push(network);
    const isTls = options.listen?.[0]?.isTls ?? false;
    const url = `${isTls ? "https" : "http"}://127.0.0.1:${network.ports[0]}`;
    members.push({ id, name: `m${id}`, peerUrls: [url], clientUrls: [], isLearner: false });
    return Object.assign(member, {
      id,
      network,
      handler: new RecordingHandler(),
      log,
      metrics,
      url,
      members,
      removedIds,
    });
  }

  /** Creates members 1 to `count` and waits until they are all connected to each other. */
  async cluster(count: number, options: Partial<PeerNetworkOptions> & PeerFlags = {}): Promise<TestMember[]> {
    const members: TestMember[] = [];
    for (let id = 1; id <= count; id++) members.push(await this.member(BigInt(id), options));
    for (const member of members) startWithPeers(member, members);
    for (const member of members) {
      await until(() => members.every(({ id }) => id === member.id || isConnected(member, id)), "connected");
    }
    return members;
  }

  async close(): Promise<void> {
    await Promise.all(this.#open.splice(0).map((network) => network.close()));
  }
}

/** Sets `others` as the peers of `member` and starts its network. */
export function startWithPeers(member: TestMember, others: readonly TestMember[]): void {
  member.network.setPeers(peersOf(others, member.id));
  member.network.start(member.handler);
}

export function peersOf(members: readonly TestMember[], without: bigint): Peer[] {
  return members.filter(({ id }) => id !== without).map(({ id, url }) => ({ id, peerUrls: [url] }));
}

export function isConnected(member: TestMember, peer: bigint): boolean {
  return member.network.connectedSinceMs(peer) !== undefined;
}

/**
 * A raw TCP connection, for sending data that a real member would not send. `received` accumulates the
 * incoming bytes.
 */
export interface RawConnection {
  readonly socket: Socket;
  received: Buffer;
  isClosed: boolean;
}

export async function rawConnection(url: string): Promise<RawConnection> {
  const socket = connect(Number(new URL(url).port), "127.0.0.1");
  const connection: RawConnection = { socket, received: Buffer.alloc(0), isClosed: false };
  socket.on("error", () => {});
  socket.on("data", (chunk: Buffer) => {
    connection.received = Buffer.concat([connection.received, chunk]);
  });
  socket.on("close", () => {
    connection.isClosed = true;
  });
  await once(socket, "connect");
  return connection;
}

/**
 * Returns handshake headers for a request from member `from` to member `to`. `others` adds or overrides
 * headers.
 */
export function memberHeaders(
  from: bigint,
  to: bigint,
  others: Readonly<Record<string, string>> = {},
): string {
  const headers = {
    Host: "x",
    "X-Etcd-Cluster-ID": CLUSTER_ID.toString(16),
    "X-Server-From": from.toString(16),
    "X-Raft-To": to.toString(16),
    "X-Server-Version": "3.6.0",
    ...others,
  };
  return Object.entries(headers)
    .map(([name, value]) => `${name}: ${value}\r\n`)
    .join("");
}

export function streamRequest(
  from: bigint,
  to: bigint,
  others: Readonly<Record<string, string>> = {},
): string {
  const upgrade = { Connection: "Upgrade", Upgrade: "metastore-raft", "X-Raft-Stream": "urgent" };
  return `GET /raft/stream HTTP/1.1\r\n${memberHeaders(from, to, { ...upgrade, ...others })}\r\n`;
}

/** Returns the HTTP response with which member `from` accepts a stream from member `to`. */
export function streamAcceptance(from: bigint, to: bigint): string {
  const upgrade = { Connection: "Upgrade", Upgrade: "metastore-raft" };
  return `HTTP/1.1 101 Switching Protocols\r\n${memberHeaders(from, to, upgrade)}\r\n`;
}

/** Opens a raw stream to `member` that claims to be from member `from`, and waits until it is accepted. */
export async function rawStream(
  member: TestMember,
  from: bigint,
  channel = "urgent",
): Promise<RawConnection> {
  const connection = await rawConnection(member.url);
  connection.socket.write(streamRequest(from, member.id, { "X-Raft-Stream": channel }));
  await until(() => connection.received.includes("\r\n\r\n"), "a response to the upgrade");
  if (!connection.received.toString("latin1").startsWith("HTTP/1.1 101 ")) {
    throw new Error(connection.received.toString("latin1"));
  }
  connection.received = connection.received.subarray(connection.received.indexOf("\r\n\r\n") + 4);
  return connection;
}

/**
 * Sends a raw HTTP request and returns the text received until shortly after the response headers or the end
 * of the connection.
 */
export async function rawRequest(url: string, request: string): Promise<string> {
  const connection = await rawConnection(url);
  connection.socket.write(request);
  await until(() => connection.isClosed || connection.received.includes("\r\n\r\n"), "a response");
  await settleIo();
  connection.socket.destroy();
  return connection.received.toString("latin1");
}
