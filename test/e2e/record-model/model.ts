/** Every change of one timeline, as read from etcd before each compaction, and the comparisons with a recorder's directory. */

import assert from "node:assert/strict";
import { RecordedPast } from "../../../src/cli/past/recorded-past.ts";
import { allKeys, type MetaStoreClient } from "../../../src/client/index.ts";
import {
  ChangeDisk,
  type ChangeRecord,
  redundantFiles,
  type Span,
  type StoredChange,
} from "../../../src/history/change-files/index.ts";
import { SystemClock } from "../../../src/lib/clock.ts";
import { NodeFs } from "../../../src/lib/fs/fs.ts";
import { crc32 } from "../../../src/lib/hash/crc32.ts";
import { Timeline } from "../../../src/recorder/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";

const isIn = (spans: readonly Span[], revision: number) =>
  spans.some(({ from, to }) => from <= revision && revision <= to);

export class Model {
  /** The last revision that the model has. */
  revision: number;
  /** The revisions that were compacted when the recorder may not have had them, or deleted for lack of space. */
  readonly mayBeLost: Span[] = [];
  /** The revisions whose values a check has found to be thinned. */
  readonly thinnedRevisions = new Set<number>();
  readonly #checksums = new Map<string, number | undefined>();
  readonly #client: MetaStoreClient;
  readonly #from: number;
  readonly #changes = new Map<number, string[]>();

  constructor(client: MetaStoreClient, revision: number) {
    this.#client = client;
    this.#from = revision + 1;
    this.revision = revision;
  }

  /** Reads the changes up to the current revision, with the client's ordinary watch. */
  async update(): Promise<void> {
    await untilSucceeds(async () => {
      const to = (await this.#client.kv.range("a")).header.revision;
      const query = {
        ranges: [allKeys],
        from: this.revision + 1,
        to,
        hasPrevious: true,
        isOldestFirst: true,
      };
      for await (const { changes, gap } of this.#client.changePages(query)) {
        assert.equal(gap, undefined);
        this.#changes.set(
          ++this.revision,
          changes.map((change) => this.#textOf(change)),
        );
        for (const kv of changes.flatMap(({ record, previous }) => [record, previous]))
          if (kv !== undefined) this.#checksums.set(`${kv.modRevision} ${kv.key}`, this.#checksumOf(kv));
      }
      assert.equal(this.revision, to);
    });
  }

  /** Checks that the commands' reader has each change exactly once or reports a gap. Returns the numbers of both kinds of revision. */
  async checkReader(path: string, isOldestFirst: boolean): Promise<{ read: number; lost: number }> {
    const past = await RecordedPast.open(path, this.#client);
    const query = {
      ranges: [allKeys],
      from: this.#from,
      to: this.revision,
      hasPrevious: true,
      isOldestFirst,
    };
    const found = new Map<number, string[]>();
    const gaps: Span[] = [];
    for await (const { changes, gap } of past.changePages(query)) {
      if (gap !== undefined) gaps.push(gap);
      for (const change of changes) this.#addTo(found, change);
    }
    for (let revision = query.from; revision <= query.to; revision++) {
      const isLost = isIn(gaps, revision);
      assert.ok(!isLost || isIn(this.mayBeLost, revision), `revision ${revision} is lost without a cause`);
      assert.deepEqual(
        found.get(revision),
        isLost ? undefined : this.#changes.get(revision),
        `revision ${revision}`,
      );
    }
    return { read: found.size, lost: query.to - query.from + 1 - found.size };
  }

  /** Checks the bytes of a folder that no recorder writes to, because the reader would hide a duplicate in overlapping files. */
  async checkFiles(folder: string): Promise<void> {
    const timeline = new Timeline(folder, new ChangeDisk(new NodeFs(), new SystemClock()));
    await timeline.load();
    const { directory } = timeline;
    const found = new Map<number, string[]>();
    // A kill can leave the inputs of a merge next to its result.
    const leftOver = redundantFiles(directory.files);
    const files = directory.files.filter((file) => !leftOver.includes(file));
    for (const file of files) {
      await directory.read(file, async (reader) => {
        for (const entry of await reader.index())
          for (const change of await reader.block(entry, { hasKey: () => true, keysOnly: false }))
            this.#addTo(found, change);
      });
    }
    assert.ok(timeline.lastRevision <= this.revision, "the folder has revisions of another timeline");
    for (let revision = this.#from; revision <= this.revision; revision++) {
      const expected = isIn(files, revision) ? this.#changes.get(revision) : undefined;
      assert.deepEqual(
        found.get(revision)?.sort(),
        expected?.toSorted(),
        `revision ${revision} in the files`,
      );
    }
  }

  #addTo(found: Map<number, string[]>, change: StoredChange): void {
    const texts = found.get(change.record.modRevision) ?? [];
    texts.push(this.#textOf(change));
    found.set(change.record.modRevision, texts);
  }

  #textOf({ record, previous }: StoredChange): string {
    assert.ok(
      !(record.tombstone && previous?.isThinned),
      `the value that revision ${record.modRevision} deleted is thinned`,
    );
    const states = [record, previous].map(
      (kv) => kv && [kv.modRevision, kv.createRevision, kv.version, kv.lease, this.#checksumOf(kv)].join("/"),
    );
    return `${record.tombstone ? "delete" : "put"} ${record.key} ${states.join(" ")}`;
  }

  /** A version that is marked as thinned gets the checksum of its true value. */
  #checksumOf({ key, modRevision, version, value, isThinned }: ChangeRecord): number | undefined {
    if (!isThinned) return crc32(Buffer.from(value));
    // Any rewritten key may be thinned, because the ordinary writers' keys are busy too.
    assert.ok(version > 1, `${key} is thinned at revision ${modRevision}`);
    this.thinnedRevisions.add(modRevision);
    return this.#checksums.get(`${modRevision} ${key}`);
  }
}
