/**
 * The types of the commands, such as put and lease grant, that Raft log entries carry. proto/metastore.proto defines
 * each kind's fields, and its row in commands/ defines its behaviour.
 */

import type { Command, ProposedCommand } from "../../codec/index.ts";

export type { Command, ProposedCommand };

/**
 * Uniquely identifies a command in the Raft log. It is used to find the waiting caller and to detect duplicates. Its
 * incarnation id and sequence number are non-negative safe integers.
 */
export type CommandId = ProposedCommand["id"];

/** The id in a log entry that no member has proposed. */
export const noCommandId: CommandId = { proposer: 0n, incarnationId: 0, sequence: 0 };

export type CommandKind = Command["kind"];

export type CommandOf<K extends CommandKind> = Extract<Command, { kind: K }>;

/**
 * The id of every `commitTime` command. It need not be unique, because the command is never retried and no caller waits
 * for its result. Sequence 1 states that the leader records a time before every command with `needsCommitTime`. Sequence 0,
 * which the fixture archive v1 contains, states that only for the commands that may create a revision.
 */
export const commitTimeId = { proposer: 0n, incarnationId: 0, sequence: 1 } as const;
