/** Decodes the write-ahead log of a data directory for `metastore wal dump`. */

import { authorKinds, shownOperation, splitAuthor } from "../lib/api/stamp.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { SystemClock } from "../lib/clock.ts";
import { UsageError } from "../lib/errors.ts";
import type { Fs } from "../lib/fs/fs.ts";
import { silentLogger } from "../lib/logger.ts";
import { Lessor } from "./lease/index.ts";
import { Store } from "./mvcc/index.ts";
import { replayLog } from "./node/index.ts";
import { type ConfChange, confChangeType, type Entry, entryType } from "./raft/index.ts";
import {
  type Command,
  type CommandId,
  type DedupVerdict,
  decodeCommandEntry,
  decodeConfChangeEntry,
  decodeMemberChange,
  type LogPosition,
  StateMachine,
  specOf,
} from "./state/index.ts";
import { DataDir, MemoryEngine, readWal, WalDir } from "./storage/index.ts";

type Fields = Record<string, unknown>;

/** One log entry, ready for JSON.stringify. Member ids are hexadecimal. */
export interface DumpedEntry {
  readonly index: number;
  readonly term: number;
  /**
   * True if the log records the entry as committed. Otherwise null, for unknown, because the recorded commit
   * index can lag behind that of the cluster.
   */
  readonly committed: true | null;
  /**
   * What the log entry contains: the name of a command such as "put", or else "memberChange", "empty" or
   * "invalid".
   */
  readonly kind: string;
  /**
   * Why the state machine skips this log entry's command, for example because it is a duplicate. Undefined if
   * the command is not known to be skipped.
   */
  readonly skipped?: Exclude<DedupVerdict, "first"> | undefined;
  readonly id?: { readonly member: string; readonly incarnation: number; readonly sequence: number };
  readonly user?: string | undefined;
  /** The certificate name or the address of a client that wrote without authentication. */
  readonly author?: string | undefined;
  /** The name that a client without credentials gave itself. */
  readonly unverifiedName?: string | undefined;
  readonly note?: string | undefined;
  readonly operation?: string | undefined;
  /**
   * The arguments of the command or membership change in this log entry. An etcd API request is shown as
   * JSON, in the format of etcd's gateway.
   */
  readonly request?: Fields | undefined;
}

export interface WalDump {
  readonly clusterId: string;
  readonly memberId: string;
  readonly commitIndex: number;
  /**
   * Whether the WAL still has every entry from index 1. If it does not, `metastore wal dump` cannot recognize
   * every duplicate command, because the first copy may be gone.
   */
  readonly complete: boolean;
  readonly snapshots: readonly LogPosition[];
  /** The entries of the WAL. Each is decoded only when the iteration reaches it. */
  readonly entries: Iterable<DumpedEntry>;
}

/**
 * Reads the log of the data directory at `path` without locking or changing anything.
 *
 * @param walDir - The member's separate WAL directory, if it is no longer where the member last used it.
 * @throws {@link UsageError} if the directory holds no member or the WAL directory is not the member's, StorageFailure if its log is corrupt.
 */
export async function dumpWal(fs: Fs, path: string, walDir?: string): Promise<WalDump> {
  const member = await DataDir.describe(fs, path);
  if (member === undefined) {
    throw new UsageError(
      `${path} is not the data directory of a MetaStore member`,
      "Pass the --data-dir of the server. Its default is NAME.metastore in the server's working directory.",
    );
  }
  const { identity, paths } = member;
  const { entries, hardState, snapshots } = await readWal({
    fs,
    log: silentLogger,
    directory: await WalDir.locate(fs, paths, walDir),
    ...identity,
  });
  const state = new SkipRecorder();
  await replayLog({ state, entries, clock: new SystemClock(), log: silentLogger });
  const lastIndex = Math.max(entries.at(-1)?.index ?? 0, snapshots.at(-1)?.index ?? 0);
  return {
    clusterId: identity.clusterId.toString(16),
    memberId: identity.memberId.toString(16),
    commitIndex: hardState.commit,
    complete: entries.length === lastIndex,
    snapshots: snapshots.map(({ index, term }) => ({ index, term })),
    entries: {
      *[Symbol.iterator]() {
        for (const entry of entries) {
          const { index, term } = entry;
          const committed = index <= Math.max(hardState.commit, snapshots.at(-1)?.index ?? 0) || null;
          yield { index, term, committed, ...describeEntry(entry, state.skipped.get(index)) };
        }
      },
    },
  };
}

/**
 * A state machine for `metastore wal dump` that records which log entries a member would skip, for example as
 * duplicates. It stores no keys, leases or users. They do not affect which entries are skipped, and the
 * entries that created them may no longer be in the WAL.
 */
class SkipRecorder extends StateMachine {
  /**
   * Maps the log index of each command that the state machine skipped to the reason, such as being a duplicate.
   */
  readonly skipped = new Map<number, DumpedEntry["skipped"]>();

  constructor() {
    const lessor = new Lessor();
    super(new Store({ engine: new MemoryEngine(), leases: lessor, yieldControl: async () => {} }), lessor);
  }

  override recordCommandId(id: CommandId): DedupVerdict {
    const verdict = super.recordCommandId(id);
    if (verdict !== "first") this.skipped.set(this.appliedIndex, verdict);
    return verdict;
  }

  override apply(command: Command): unknown {
    return command.kind === "clusterVersion" ? super.apply(command) : undefined;
  }
}

function describeEntry(
  { type, data }: Entry,
  skipped: DumpedEntry["skipped"],
): Omit<DumpedEntry, "index" | "term" | "committed"> {
  if (type === entryType.normal && data.length === 0) return { kind: "empty" };
  const change = type === entryType.confChange ? decodeConfChangeEntry(data) : undefined;
  if (change !== undefined) return { kind: "memberChange", request: describeMemberChange(change) };
  const proposed = type === entryType.normal ? decodeCommandEntry(data) : undefined;
  if (proposed === undefined) return { kind: "invalid" };
  const { id, command, caller, origin } = proposed;
  return {
    kind: command.kind,
    skipped,
    id: { member: id.proposer.toString(16), incarnation: id.incarnationId, sequence: id.sequence },
    user: caller?.user || undefined,
    ...(origin?.author && splitAuthor(authorKinds[origin.authorKind - 1], toUtf8(origin.author))),
    ...(origin?.note && { note: toUtf8(origin.note) }),
    ...(origin?.operation && { operation: shownOperation(origin.operation) }),
    request: specOf(command).describe(command),
  };
}

function describeMemberChange({ type, nodeId, context }: ConfChange): Fields {
  const { peerUrls, isPromotion } = decodeMemberChange(context);
  const names = {
    [confChangeType.addNode]: isPromotion ? "promote" : "add",
    [confChangeType.addLearnerNode]: "addLearner",
    [confChangeType.removeNode]: "remove",
    [confChangeType.updateNode]: "update",
  };
  return { change: names[type], member: nodeId.toString(16), peerUrls };
}
