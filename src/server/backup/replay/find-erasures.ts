/** Finds the erasures that a chain of an archive records, so that a restore of an earlier point can honour them. */

import type { ArchivedEntry } from "../../../codec/index.ts";
import type { Erasure } from "../../../history/index.ts";
import { timelineReason } from "../../../lib/timeline.ts";
import { upgradeBase } from "../../../migrations/backup/index.ts";
import { entryType } from "../../raft/index.ts";
import { decodeStateChunk, hasCommandKind, type StateMeta } from "../../state/index.ts";
import { readSnapshot } from "../../storage/index.ts";
import { type ArchiveRecord, type ReplaySource, replayArchive } from "./replay-archive.ts";
import type { ScratchOptions } from "./scratch-state.ts";

/**
 * Yields the erasures of a chain's base, and then those of its log. The caller thus keeps what precedes a corrupt part. Only a replay
 * shows whether the cluster accepted a command, so a chain is replayed if its log has one that forgets.
 *
 * @param open - Returns the chain, from its start.
 * @throws The errors of `replayArchive`.
 */
export async function* findErasures(
  open: () => ReplaySource,
  options: ScratchOptions,
): AsyncGenerator<Erasure, void> {
  const source = open();
  const { chunks } = await readSnapshot(source.base, `the base of ${source.name}`);
  try {
    const first = await upgradeBase(chunks).next();
    yield* erasuresIn(first.done === true ? undefined : decodeStateChunk(first.value).meta);
  } finally {
    await chunks.return();
  }
  let lastIndex = 0;
  try {
    for await (const record of source.records)
      if (record.kind === "entries") lastIndex = record.entries.findLast(isForget)?.index ?? lastIndex;
  } finally {
    if (lastIndex > 0) {
      const again = open();
      const replay = {
        source: { ...again, records: upTo(lastIndex, again.records) },
        target: { kind: "latest" },
      } as const;
      yield* await replayArchive({ ...options, ...replay }, async ({ state }) => erasuresIn(state.meta()));
    }
  }
}

function isForget({ type, data }: ArchivedEntry): boolean {
  return type === entryType.normal && hasCommandKind(data, "forget");
}

async function* upTo(index: number, records: AsyncIterable<ArchiveRecord>): AsyncGenerator<ArchiveRecord> {
  for await (const record of records) {
    yield record;
    if (record.kind === "entries" && record.entries.some((entry) => entry.index === index)) return;
  }
}

function erasuresIn(meta: StateMeta | undefined): Erasure[] {
  const { forgottenRevision: revision = 0, erasureCount = 0, keyErasures = [], timeline } = meta ?? {};
  // A restore without history forgets what precedes its first revision, although nobody has asked for an erasure.
  const isOfRestore =
    erasureCount === 0 &&
    timeline?.records.some(
      ({ reason, firstRevision }) => reason === timelineReason.restore && firstRevision === revision,
    );
  return revision === 0 || isOfRestore ? [...keyErasures] : [{ revision }, ...keyErasures];
}
