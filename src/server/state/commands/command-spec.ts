/**
 * Defines the parts that every kind of command must supply. No part is optional and none has a default, so a
 * forgotten permission check or read set is a compile error. command-table.ts collects the rows.
 */

import type { RequestOp } from "../../../codec/index.ts";
import type { Caller } from "../../auth/index.ts";
import type { PrefetchRequest } from "../../storage/index.ts";
import type { MaybePromise } from "../../util/maybe-promise.ts";
import type { Authorizer } from "../authorizer.ts";
import type { CommandKind, CommandOf } from "../command.ts";
import type { StateMachine } from "../state-machine.ts";

/**
 * Everything that the server knows about one kind of command. A header in its `Result` contains only the revision, and
 * the API layer adds the other fields.
 */
export interface CommandSpec<K extends CommandKind, Result> {
  // ---- Validation

  /** Returns false if applying the command would crash a member. Every member ignores such a log entry. */
  readonly isWellFormed: (command: CommandOf<K>) => boolean;
  /**
   * Returns the reason for dropping the command if a peer forwards it, or undefined if it may enter the log.
   * @throws RequestError if the member that received the client's request should have rejected it.
   */
  readonly validateForwarded: (command: CommandOf<K>) => string | undefined;

  // ---- Authorization

  /**
   * Throws RequestError if the caller may not run the command. It is called only while authentication is
   * enabled. With "membersOnly", every client is rejected before the command is proposed.
   */
  readonly authorize:
    | ((command: CommandOf<K>, authorizer: Authorizer, caller: Caller | undefined) => void)
    | "membersOnly";

  // ---- Proposing

  /** Whether the command has an id, by which duplicates are skipped. */
  readonly hasId: boolean;
  /** Whether the leader must record a commit time before the command, because a restore to a time depends on it. */
  readonly needsCommitTime: boolean;
  /** Whether the command can create a revision by changing keys, and therefore needs a stamp. */
  readonly mayCreateRevision: boolean;
  /** Returns the command as operations of a transaction. The quotas per prefix apply to the puts among them. */
  readonly keyOperations: (command: CommandOf<K>) => readonly RequestOp[];
  /**
   * Whether the proposer applies the object that it proposed instead of decoding the log entry. This requires
   * that nothing modifies the object, and that decoding would give an equal one.
   */
  readonly isCachedByProposer: boolean;
  /**
   * Returns the command to propose again if a leader proposed it for its own log only and was deposed, or
   * undefined if the proposal must fail.
   */
  readonly forNextLeader: (command: CommandOf<K>) => CommandOf<K> | undefined;

  // ---- Applying

  /**
   * Returns the keys and ranges that the disk engine must load before `apply` runs. Accessing any other key is
   * fatal to the member.
   * @param isAwaited - False if no caller on this member waits for the result.
   */
  readonly readSet: (
    command: CommandOf<K>,
    state: StateMachine,
    isAwaited: boolean,
  ) => readonly PrefetchRequest[];
  /** Returns whether the disk engine must not load the keys of other commands together with this one. */
  readonly isAppliedAlone: (command: CommandOf<K>, state: StateMachine) => boolean;
  /** Returns false if the command could visit more than `limits.txnKeysMax` keys. It is then rejected. */
  readonly isWithinKeyLimit: (command: CommandOf<K>, state: StateMachine) => boolean;
  /** Whether the CORRUPT alarm rejects the command. */
  readonly isRejectedIfCorrupt: boolean;
  /** Returns whether the NOSPACE alarm rejects the command. */
  readonly needsSpace: (command: CommandOf<K>) => boolean;
  /** Executes a command that has passed all checks. See `StateMachine.apply` for the parameters. */
  readonly apply: (
    command: CommandOf<K>,
    state: StateMachine,
    isAwaited: boolean,
    isLoaded: boolean,
  ) => MaybePromise<Result>;

  // ---- Description

  /** Returns the command's arguments for `metastore wal dump`, ready for JSON.stringify and without secrets. */
  readonly describe: (command: CommandOf<K>) => Record<string, unknown>;
}

/** Returns a result that consists of a header with the current revision. */
export function headerOnly({ store }: StateMachine) {
  return { header: { clusterId: 0n, memberId: 0n, revision: store.currentRevision, raftTerm: 0 } };
}
