/** Divides the responses of a watch into runs of changes that fit in memory, and writes a run in the order of a file. */

import type { RawWatch } from "../client/index.ts";
import { type Event, eventType, type WatchResponse } from "../codec/index.ts";
import type {
  ChangeFileWriter,
  ChangeRecord,
  ChangeStamp,
  StoredChange,
} from "../history/change-files/index.ts";
import { UNCHANGED_STREAK } from "../history/index.ts";
import { compare, EMPTY } from "../lib/bytes.ts";

/** Approximate memory for the changes that are sorted together. */
export const RUN_BYTES = 4 * 1024 * 1024;
/** Approximate memory that a change uses besides its keys and values. */
const CHANGE_BYTES = 300;

/** The events of one revision, or a part of them if they exceed `RUN_BYTES`. */
export interface Run {
  readonly revision: number;
  readonly events: Event[];
  /** The position of the first event within the revision. */
  readonly firstSub: number;
  sizeBytes: number;
  endsRevision: boolean;
}

/** Yields the runs of a watch, and undefined after each response and while the watch is idle. */
export async function* runsOf(watch: RawWatch): AsyncGenerator<Run | undefined, void> {
  let run: Run | undefined;
  function* split({ events, fragment }: WatchResponse): Generator<Run> {
    for (const event of events) {
      const revision = event.kv.modRevision;
      if (run?.revision !== revision || run.sizeBytes >= RUN_BYTES) {
        const firstSub = run?.revision === revision ? run.firstSub + run.events.length : 0;
        if (run !== undefined) yield { ...run, endsRevision: firstSub === 0 };
        run = { revision, events: [], firstSub, sizeBytes: 0, endsRevision: true };
      }
      run.events.push(event);
      run.sizeBytes += sizeOf(event);
    }
    // After a fragment, only the next event shows whether the revision continues.
    if (fragment || run === undefined) return;
    yield run;
    run = undefined;
  }
  for await (const response of watch) {
    if (response !== undefined) yield* split(response);
    yield undefined;
  }
}

function sizeOf({ kv, prevKv }: Event): number {
  return CHANGE_BYTES + 2 * kv.key.length + kv.value.length + (prevKv?.value.length ?? 0);
}

/** The streak of the result says only whether the put is unchanged. `Streaks` derives the rest. */
export function toChange({ type, kv, prevKv }: Event, sub: number, stamp: ChangeStamp): StoredChange {
  const toRecord = (
    { key, modRevision, createRevision, version, value, lease }: Event["kv"],
    sub: number,
    tombstone: boolean,
    stamp?: ChangeStamp,
    streak = 0,
  ): ChangeRecord => ({
    key,
    modRevision,
    sub,
    createRevision,
    version,
    value,
    lease,
    tombstone,
    stamp,
    streak,
  });
  const isDeletion = type === eventType.delete;
  const isUnchanged = !isDeletion && prevKv?.value === kv.value && prevKv.lease === kv.lease;
  return {
    record: toRecord(kv, sub, isDeletion, stamp, isUnchanged ? UNCHANGED_STREAK : 0),
    previous: prevKv && toRecord(prevKv, 0, false),
  };
}

export function stampAt(timeMs: number, isTimeUpperBound: boolean): ChangeStamp {
  return { authorKind: 0, author: EMPTY, note: EMPTY, timeMs, isTimeUpperBound };
}

/** Writes changes by key. The sort is stable, so the changes of one key keep the order of their revisions. */
export async function writeSorted(writer: ChangeFileWriter, changes: StoredChange[]): Promise<void> {
  changes.sort((left, right) => compare(left.record.key, right.record.key));
  for (const change of changes) if (writer.add(change)) await writer.endBlock();
  await writer.endSequence();
}
