/**
 * Deliberate bugs that validate the simulator: `npm test -- simulation --injected-bugs` must detect each
 * of them.
 */

import type { Fs, FsFile } from "../../../src/lib/fs/fs.ts";
import { Lessor } from "../../../src/server/lease/index.ts";
import type { MemberWal, PeerHandler, PeerNetwork } from "../../../src/server/node/index.ts";
import { type Message, messageType } from "../../../src/server/raft/index.ts";
import type { ClientSide, Seams } from "../members/seams.ts";
import type { FaultKind } from "../settings.ts";

/** A bug that is injected by wrapping a production component (see `Seams`). */
export interface InjectedBug {
  readonly name: string;
  readonly seams: Seams;
  /** The faults that expose the bug. By default, they are drawn from the seed. */
  readonly faults?: readonly FaultKind[];
}

const mistakes: readonly FaultKind[] = ["operator mistake", "power loss", "restart"];

export const injectedBugs: readonly InjectedBug[] = [
  { name: "acknowledge before quorum", seams: { network: (network) => new EarlyAckNetwork(network) } },
  { name: "skip fsync of the log", seams: { fs: (fs) => new NoSyncFs(fs, "files") } },
  { name: "skip fsync of directories", seams: { fs: (fs) => new NoSyncFs(fs, "directories") } },
  { name: "acknowledge before the write is durable", seams: { log: (log) => new EarlyAckLog(log) } },
  {
    name: "serve a read without ReadIndex",
    seams: {
      client: (node) =>
        withMethods(node, { reads: withMethods(node.reads, { waitForReadIndex: async () => {} }) }),
    },
  },
  {
    name: "apply twice",
    seams: {
      state: ({ store }) => {
        const txn = store.txn.bind(store);
        store.txn = (request) => {
          const response = txn(request);
          return store.currentRevision % 20 === 0 ? txn(request) : response;
        };
      },
    },
  },
  { name: "vote twice in a term", seams: { network: (network) => new DoubleVoteNetwork(network) } },
  {
    name: "lose the vote on restart",
    seams: { recovered: (found) => ({ ...found, hardState: { ...found.hardState, vote: 0n } }) },
  },
  {
    name: "commit an old-term entry by counting",
    seams: { network: (network, id) => new CountingNetwork(network, id) },
  },
  {
    name: "drop an event on compaction",
    seams: {
      notify: (notify, compactRevision) => {
        let compacted = compactRevision();
        return (revision, records) => {
          const isSame = compacted === compactRevision();
          compacted = compactRevision();
          if (isSame) notify(revision, records);
        };
      },
    },
  },
  { name: "report watch progress ahead of events", seams: { client: (node) => withEagerProgress(node) } },
  { name: "open a watch one revision late", seams: { client: (node) => withLateWatch(node) } },
  { name: "expire leases early on a new leader", seams: { lessor: () => new EarlyExpiryLessor() } },
  {
    name: "acknowledge a lease renewal without performing it",
    seams: {
      client: (node) => withMethods(node, { leases: withMethods(node.leases, { renew: async () => 5 }) }),
    },
  },
  {
    name: "acknowledge a write that was not proposed",
    seams: { client: (node) => withForgottenWrites(node) },
  },
  {
    name: "accept a peer that has lost its data",
    faults: mistakes,
    seams: { identityInfo: (info) => withMethods(info, { hasStarted: () => false }) },
  },
  {
    name: "start on the directory of another member",
    faults: mistakes,
    // These are the default flag values, which identify no member.
    seams: { self: () => ({ name: "default", peerUrls: ["http://localhost:2380"] }) },
  },
  {
    name: "start on a copy of a running member's directory",
    faults: mistakes,
    seams: { fetchMembers: () => () => Promise.reject(new Error("injected bug: peers are not queried")) },
  },
];

function withForgottenWrites(node: ClientSide): ClientSide {
  let writes = 0;
  const submitCommand = (...args: Parameters<typeof node.proposer.submitCommand<"txn">>) => {
    const pending = node.proposer.submitCommand<"txn">(...args);
    if (args[0].kind !== "txn" || ++writes % 40 !== 0) return pending;
    // Report a revision that this write did not create.
    const promise = async () => {
      const result = await pending.promise();
      return { ...result, header: { ...result.header!, revision: result.header!.revision + 1 } };
    };
    return withMethods(pending, { promise });
  };
  return withMethods(node, {
    proposer: withMethods(node.proposer, {
      submitCommand: submitCommand as typeof node.proposer.submitCommand,
    }),
  });
}

function withEagerProgress(node: ClientSide): ClientSide {
  const openStream: ClientSide["watchHub"]["openStream"] = (sink) => {
    const stream = node.watchHub.openStream(sink);
    return withMethods(stream, {
      requestProgress: () => {
        sink.send({
          watchId: -1,
          revision: node.kv.currentRevision,
          created: false,
          canceled: false,
          compactRevision: 0,
          cancelReason: "",
          events: [],
          fragment: false,
        });
      },
    });
  };
  return withMethods(node, { watchHub: withMethods(node.watchHub, { openStream }) });
}

function withLateWatch(node: ClientSide): ClientSide {
  const openStream: ClientSide["watchHub"]["openStream"] = (sink) => {
    const stream = node.watchHub.openStream(sink);
    return withMethods(stream, {
      create: (request) => {
        const startRevision = request.startRevision === 0 ? 0 : request.startRevision + 1;
        stream.create({ ...request, startRevision });
      },
    });
  };
  return withMethods(node, { watchHub: withMethods(node.watchHub, { openStream }) });
}

/** Returns a proxy of `target` with some methods or properties replaced. */
function withMethods<T extends object>(target: T, changes: Partial<T>): T {
  return new Proxy(target, {
    get(object, name) {
      const changed = Reflect.get(changes, name);
      if (changed !== undefined) return changed;
      const value = Reflect.get(object, name);
      return typeof value === "function" ? value.bind(object) : value;
    },
  });
}

/** A lessor that, on becoming leader, counts lease deadlines from 3 seconds in the past. */
class EarlyExpiryLessor extends Lessor {
  override promote(nowMs: number): void {
    super.promote(nowMs - 3_000);
  }
}

class EarlyAckLog implements MemberWal {
  readonly #inner: MemberWal;

  constructor(inner: MemberWal) {
    this.#inner = inner;
  }

  append(batch: Parameters<MemberWal["append"]>[0], done: () => void): void {
    this.#inner.append(batch, () => {});
    queueMicrotask(done);
  }

  appendSnapshotRecord(metadata: Parameters<MemberWal["appendSnapshotRecord"]>[0]): Promise<void> {
    return this.#inner.appendSnapshotRecord(metadata);
  }

  release(index: number): void {
    this.#inner.release(index);
  }

  waitUntilReleased(): Promise<void> {
    return this.#inner.waitUntilReleased();
  }

  startSegment(): Promise<number> {
    return this.#inner.startSegment();
  }
}

/** A file system that reports syncs as successful without performing them. */
class NoSyncFs implements Fs {
  readonly #inner: Fs;
  readonly #what: "files" | "directories";

  constructor(inner: Fs, what: "files" | "directories") {
    this.#inner = inner;
    this.#what = what;
  }

  async open(...[path, options]: Parameters<Fs["open"]>): Promise<FsFile> {
    if (this.#what === "directories") return this.#inner.open(path, options);
    const file = await this.#inner.open(path, { ...options, durable: false });
    return withMethods(file, { sync: async () => {} });
  }

  syncDirectory(path: string): Promise<void> {
    return this.#what === "directories" ? Promise.resolve() : this.#inner.syncDirectory(path);
  }

  stat(path: string): ReturnType<Fs["stat"]> {
    return this.#inner.stat(path);
  }

  isSameFile(first: string, second: string): Promise<boolean> {
    return this.#inner.isSameFile(first, second);
  }

  readDirectory(path: string): Promise<string[]> {
    return this.#inner.readDirectory(path);
  }

  createDirectory(path: string): Promise<void> {
    return this.#inner.createDirectory(path);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#inner.rename(from, to);
  }

  removeEmptyDirectory(path: string): Promise<void> {
    return this.#inner.removeEmptyDirectory(path);
  }

  unlink(path: string): Promise<void> {
    return this.#inner.unlink(path);
  }

  removeTree(path: string): Promise<void> {
    return this.#inner.removeTree(path);
  }

  restrictMode(path: string): Promise<void> {
    return this.#inner.restrictMode(path);
  }

  totalBytes(path: string): Promise<number> {
    return this.#inner.totalBytes(path);
  }

  freeBytes(path: string): Promise<number> {
    return this.#inner.freeBytes(path);
  }

  assertUnlocked(path: string): Promise<void> {
    return this.#inner.assertUnlocked(path);
  }

  lock(path: string): ReturnType<Fs["lock"]> {
    return this.#inner.lock(path);
  }
}

/** A network that delegates every call. Each subclass overrides one behaviour to inject a bug. */
class DelegatingNetwork implements PeerNetwork {
  protected readonly inner: PeerNetwork;
  protected handler: PeerHandler | undefined;

  constructor(inner: PeerNetwork) {
    this.inner = inner;
  }

  start(handler: PeerHandler): void {
    this.handler = handler;
    this.inner.start(handler);
  }

  setPeers(...peers: Parameters<PeerNetwork["setPeers"]>): void {
    this.inner.setPeers(...peers);
  }

  send(messages: readonly Message[]): void {
    this.inner.send(messages);
  }

  sendSnapshot(...rest: Parameters<PeerNetwork["sendSnapshot"]>): void {
    this.inner.sendSnapshot(...rest);
  }

  callPeer(...rest: Parameters<PeerNetwork["callPeer"]>): Promise<Uint8Array> {
    return this.inner.callPeer(...rest);
  }

  connectedSinceMs(peer: bigint): number | undefined {
    return this.inner.connectedSinceMs(peer);
  }

  versionKnown(peer: bigint): number | undefined {
    return this.inner.versionKnown(peer);
  }

  close(): Promise<void> {
    return this.inner.close();
  }
}

/** A network that acknowledges appended entries on the follower's behalf as soon as they are sent. */
class EarlyAckNetwork extends DelegatingNetwork {
  override send(messages: readonly Message[]): void {
    super.send(messages);
    const responses = messages
      .filter(({ type, entries }) => type === messageType.app && entries.length > 0)
      .map((message): Message => {
        const index = message.index + message.entries.length;
        const { from: to, to: from } = message;
        return { ...message, type: messageType.appResp, to, from, index, entries: [], logTerm: 0 };
      });
    if (responses.length > 0) queueMicrotask(() => this.handler?.receive(responses));
  }
}

class DoubleVoteNetwork extends DelegatingNetwork {
  override send(messages: readonly Message[]): void {
    super.send(
      messages.map((message) =>
        message.type === messageType.voteResp ? { ...message, reject: false } : message,
      ),
    );
  }
}

/**
 * A network that announces entries as committed once a majority has them, regardless of their term. This
 * violates section 5.4.2 of the Raft paper.
 */
class CountingNetwork extends DelegatingNetwork {
  readonly #id: bigint;
  readonly #matches = new Map<bigint, number>();
  #term = 0;
  #last = 0;

  constructor(inner: PeerNetwork, id: bigint) {
    super(inner);
    this.#id = id;
  }

  override start(handler: PeerHandler): void {
    super.start({
      ...handler,
      receive: (messages) => {
        for (const { type, from, index, reject } of messages) {
          if (type === messageType.appResp && !reject) this.#matches.set(from, index);
        }
        handler.receive(messages);
      },
    });
  }

  override setPeers(...peers: Parameters<PeerNetwork["setPeers"]>): void {
    for (const id of this.#matches.keys()) {
      if (!peers[0].some((peer) => peer.id === id)) this.#matches.delete(id);
    }
    super.setPeers(...peers);
  }

  override send(messages: readonly Message[]): void {
    super.send(messages.map((message) => this.#changed(message)));
  }

  #changed(message: Message): Message {
    if (message.type !== messageType.app || message.from !== this.#id) return message;
    if (message.term !== this.#term) {
      this.#term = message.term;
      this.#matches.clear();
      this.#last = 0;
    }
    this.#last = Math.max(this.#last, message.index + message.entries.length);
    const matches = [this.#last, ...this.#matches.values()].sort((left, right) => right - left);
    const counted = matches[Math.floor((this.#matches.size + 1) / 2)] ?? 0;
    return { ...message, commit: Math.max(message.commit, counted) };
  }
}
