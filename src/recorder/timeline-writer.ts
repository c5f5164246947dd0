/** Turns the runs of a watch into the files of one timeline. A file has only whole and consecutive revisions. */

import {
  ChangeFileWriter,
  type ChangeStamp,
  Exclusions,
  NoSpaceError,
  type Span,
  type StoredChange,
  type TimeRow,
  withSizeLimit,
} from "../history/change-files/index.ts";
import type { Recording, RecordingOptions } from "./recording.ts";
import { RUN_BYTES, type Run, stampAt, toChange, writeSorted } from "./runs.ts";
import { Streaks } from "./streaks.ts";
import type { Timeline } from "./timeline.ts";

/** Time for which changes are collected for one file. */
const FLUSH_MS = 2_000;
/** A change that may have been received later than this after its commit has a time that is only an upper bound. */
export const DELAY_MS_MAX = 5_000;

/** A revision cannot be recorded, and becomes a gap. The message is the reason. */
class RevisionLost extends Error {}

export class TimelineWriter {
  readonly timeline: Timeline;
  /** The revisions up to this one are in the files or in a gap. */
  savedRevision: number;
  /** The revisions after `savedRevision` and up to this one are in memory. */
  receivedRevision: number;
  /** The time up to which every change is in the files or in a gap, or 0 if that is not known yet. */
  savedAtMs = 0;
  readonly #recording: Recording;
  readonly #options: RecordingOptions;
  readonly #streaks: Streaks;
  #exclusions: Exclusions;
  #changes: StoredChange[] = [];
  #times: TimeRow[] = [];
  #sizeBytes = 0;
  #flushAtMs = 0;
  /** The revisions that the cluster has reported and that have not been received yet, oldest first. */
  #expected: TimeRow[] = [];
  /** Every change that is still to be received was committed after this time. */
  #currentAtMs = 0;

  constructor(timeline: Timeline, recording: Recording, options: RecordingOptions, streaks = new Streaks()) {
    this.timeline = timeline;
    this.savedRevision = timeline.lastRevision;
    this.receivedRevision = timeline.lastRevision;
    this.#recording = recording;
    this.#options = options;
    this.#streaks = streaks;
    this.#exclusions = new Exclusions(recording.settings.excluded);
  }

  /** Notes that the cluster had no later revision at a time. */
  expect(revision: number, timeMs: number): void {
    // During a long lag, the oldest and the newest report are enough.
    this.#expected.splice(1, 1, [revision, timeMs]);
    this.#advanceTo(this.receivedRevision);
  }

  /** Adds a revision that starts with `first`. Further runs of it are taken from `rest`. */
  async add(first: Run, rest: AsyncIterator<Run | undefined, void>): Promise<void> {
    const { revision } = first;
    // These are the remaining runs of a revision that was given up.
    if (revision <= this.receivedRevision) return;
    // Every revision has an event, but some etcd versions lose the deletions of the compaction revision.
    if (revision > this.receivedRevision + 1) await this.skipTo(revision - 1, "etcd did not send them");
    const timeMs = this.#options.clock.wallMs();
    const stamp = stampAt(timeMs, timeMs - this.#currentAtMs > DELAY_MS_MAX);
    try {
      if (first.endsRevision) this.#collect(first, stamp);
      else await this.#saveLarge(first, rest, stamp);
    } catch (error) {
      if (!(error instanceof RevisionLost)) throw error;
      await this.skipTo(revision, error.message);
    }
    if (this.#sizeBytes >= RUN_BYTES) await this.flush();
  }

  /** Gives up the revisions up to `to`. No file will cover them, which makes them a gap. */
  async skipTo(to: number, reason: string): Promise<void> {
    await this.flush();
    if (to <= this.savedRevision) return;
    const fields = { from: this.savedRevision + 1, to, reason };
    this.#options.log.warn("could not record some revisions, so the history has a gap", fields);
    this.savedRevision = to;
    this.#advanceTo(to);
  }

  async flushIfDue(): Promise<void> {
    if (this.#options.clock.nowMs() >= this.#flushAtMs) await this.flush();
  }

  /** Saves the revisions that are in memory. If that fails, they stay there for the next attempt. */
  async flush(): Promise<void> {
    if (this.receivedRevision === this.savedRevision) return;
    const sizeBytesMax = await this.#recording.assertFreeSpace();
    await this.#save(this.receivedRevision, this.#times, sizeBytesMax, (writer) =>
      writeSorted(writer, this.#changes),
    );
    this.#changes = [];
    this.#times = [];
    this.#sizeBytes = 0;
  }

  #collect(run: Run, stamp: ChangeStamp): void {
    for (const change of this.#changesOf(run, stamp)) this.#changes.push(change);
    if (this.#times.length === 0) this.#flushAtMs = this.#options.clock.nowMs() + FLUSH_MS;
    if (this.#times.at(-1)?.[1] !== stamp.timeMs) this.#times.push([run.revision, stamp.timeMs]);
    this.#sizeBytes += run.sizeBytes;
    this.#advanceTo(run.revision);
  }

  /** Gives a large revision a file of its own, so that a failure in the middle of it loses no other revision. */
  async #saveLarge(
    first: Run,
    rest: AsyncIterator<Run | undefined, void>,
    stamp: ChangeStamp,
  ): Promise<void> {
    await this.flush();
    const write = async (writer: ChangeFileWriter): Promise<void> => {
      await writeSorted(writer, this.#changesOf(first, stamp));
      for (let isComplete = false; !isComplete;) {
        const { value: run } = await rest.next();
        if (!run) continue;
        await writeSorted(writer, this.#changesOf(run, stamp));
        isComplete = run.endsRevision;
      }
    };
    const sizeBytesMax = await this.#recording.assertFreeSpace();
    try {
      await this.#save(first.revision, [[first.revision, stamp.timeMs]], sizeBytesMax, write);
    } catch (error) {
      // Waiting for space would keep all later revisions out of the files, and make etcd send this one again and again.
      throw error instanceof NoSpaceError
        ? new RevisionLost("the revision is too large for the disk's free space")
        : error;
    }
  }

  #changesOf({ events, firstSub }: Run, stamp: ChangeStamp): StoredChange[] {
    const changes = events
      .map((event, index) => toChange(event, firstSub + index, stamp))
      .filter(({ record }) => !this.#exclusions.drops(record));
    const isComplete = ({ record, previous }: StoredChange) =>
      previous !== undefined || record.createRevision === record.modRevision;
    // etcd leaves out a previous value that it has compacted. An update would then look like a creation.
    if (!changes.every(isComplete)) throw new RevisionLost("etcd has compacted the previous values");
    this.#streaks.advanceTo(this.#currentAtMs);
    const streaks = this.#streaks.add(changes.map(({ record }) => record));
    for (const [index, { record }] of changes.entries()) Object.assign(record, { streak: streaks[index] });
    return changes;
  }

  async #save(
    to: number,
    times: TimeRow[],
    sizeBytesMax: number,
    write: (writer: ChangeFileWriter) => Promise<void>,
  ): Promise<void> {
    const { clock } = this.#options;
    const span: Span = { from: this.savedRevision + 1, to };
    const origin = { timelineId: this.timeline.id, writtenAtMs: clock.wallMs() };
    await this.timeline.directory.add(async (target) => {
      const writer = new ChangeFileWriter(withSizeLimit(target, sizeBytesMax));
      await write(writer);
      await writer.finish(span, origin, times, this.#exclusions.losses);
    });
    this.#exclusions = new Exclusions(this.#recording.settings.excluded);
    this.savedRevision = to;
    this.#advanceTo(to);
  }

  #advanceTo(revision: number): void {
    this.receivedRevision = revision;
    while (this.#expected[0] !== undefined && this.#expected[0][0] <= revision) {
      this.#currentAtMs = this.#expected[0][1];
      this.#expected.shift();
    }
    if (this.savedRevision === revision) this.savedAtMs = this.#currentAtMs;
  }
}
