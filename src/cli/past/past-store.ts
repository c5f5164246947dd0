/** The undo engine's store for the commands. It reads past changes from the server or from a recorder's files, and prints nothing. */

import { allKeys, ClientStore, type MetaStoreClient } from "../../client/index.ts";
import { toChanges } from "../../history/change-files/to-change.ts";
import type { Change, ClusterPoint, EarlierUndos, TimePrecision } from "../../history/index.ts";
import type { ChangePage, ChangeQuery } from "../../lib/api/change-query.ts";
import { DELAY_MS_MAX } from "../../recorder/index.ts";
import type { Connected } from "../framework/connected.ts";
import { currentRevision } from "../framework/input/points.ts";
import { readEarlierUndos } from "./etcd-undos.ts";
import { RecordedPast } from "./recorded-past.ts";
import { StampReader } from "./stamp-reader.ts";

/** Counts the keys and changes that are read. */
export interface ReadCounter {
  advance(count: number): void;
}

export class PastStore extends ClientStore {
  readonly client: MetaStoreClient;
  readonly stamps: StampReader;
  /** The files of a recorder, which then take the place of the server's change log. They have no authors or notes. */
  readonly recorded: RecordedPast | undefined;
  readonly counter: ReadCounter | undefined;
  readonly timePrecision: TimePrecision;

  /** Returns a store that also uses the directory of a recorder, if the command or its context names one. */
  static async open(
    { client, changesPath }: Pick<Connected, "client" | "changesPath">,
    counter?: ReadCounter,
  ): Promise<PastStore> {
    const recorded = changesPath === undefined ? undefined : await RecordedPast.open(changesPath, client);
    return new PastStore(client, recorded, counter);
  }

  private constructor(
    client: MetaStoreClient,
    recorded: RecordedPast | undefined,
    counter?: ReadCounter,
    signal?: AbortSignal,
  ) {
    super(client, client.leases, { signal });
    this.client = client;
    this.stamps = new StampReader(client);
    this.recorded = recorded;
    this.counter = counter;
    this.timePrecision = recorded ? { kind: "received", delayMsMax: DELAY_MS_MAX } : { kind: "second" };
  }

  /** Returns a store with the same sources, whose transactions a signal cancels. */
  withSignal(signal: AbortSignal): PastStore {
    return new PastStore(this.client, this.recorded, this.counter, signal);
  }

  earlierUndos(point: ClusterPoint): EarlierUndos | undefined {
    return readEarlierUndos(this, point);
  }

  override async revisionAt(timeMs: number): Promise<number | undefined> {
    return this.recorded ? (await this.recordedRevisionAt(timeMs))?.revision : super.revisionAt(timeMs);
  }

  /** Converts a time with the recorder's files. The revision is certain only if the change after it was recorded on time. */
  async recordedRevisionAt(
    timeMs: number,
  ): Promise<{ readonly revision: number; readonly isCertain: boolean } | undefined> {
    const { recorded } = this;
    if (recorded === undefined) return undefined;
    const latest = await currentRevision(this.client, allKeys);
    const revision = timeMs >= Date.now() ? latest : await recorded.revisionAt(timeMs);
    if (revision === undefined) return undefined;
    const query = {
      ranges: [allKeys],
      from: revision + 1,
      to: Math.min(revision + 1, latest),
      keysOnly: true,
    };
    const { value: next } = await recorded.changePages(query).next();
    if (next?.gap !== undefined) return undefined;
    return { revision, isCertain: !next?.changes[0]?.record.stamp?.isTimeUpperBound };
  }

  override async *changePages(query: ChangeQuery): AsyncGenerator<ChangePage<Change>, void> {
    for await (const page of (this.recorded ?? this.client).changePages(query)) {
      this.counter?.advance(page.changes.length);
      yield { ...page, changes: toChanges(page.changes, query) };
    }
  }
}
