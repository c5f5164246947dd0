/** The folder with the changes of one cluster between two restores, and the check whether a cluster still has that past. */

import { basename, dirname, join } from "node:path";
import type { KeyValue, MetaStoreError, Namespace } from "../client/index.ts";
import {
  ChangeDirectory,
  type ChangeDisk,
  type ChangeRecord,
  HistoryStart,
  PageCollector,
} from "../history/change-files/index.ts";
import { type ByteString, fromUtf8, prefixEnd, toBytes } from "../lib/bytes.ts";
import { type Logger, silentLogger } from "../lib/logger.ts";
import { hexId } from "../lib/text/format.ts";
import { earlierReaderOf, upgradeStart } from "../migrations/change-log/index.ts";
import { assertKnownFormat } from "./directory-format.ts";

/** The name of a folder has the time, the cluster ID and the revision of its start, so creating it records all three atomically. */
const FOLDER_NAME = /^(\d{13})-([0-9a-f]+)-(\d+)$/;
/** Number of keys whose last changes are compared with the cluster. */
const SAMPLE_KEYS = 32;
/** Limits on the search for those keys: the changes that are taken from one file, and the size of all files that are read. */
const SAMPLE_PAGE = { limit: 1_000, sizeBytesMax: 2 * 1024 * 1024 };
const SAMPLE_FILE_BYTES_MAX = 16 * 1024 * 1024;

export class Timeline {
  readonly id: string;
  readonly clusterId: string;
  /** The revision that was current when the recording began, and the time of that. */
  readonly origin: { readonly revision: number; readonly timeMs: number };
  readonly directory: ChangeDirectory;
  readonly start: HistoryStart;

  /** @param log - The recorder's log. Without it, the timeline is read-only. */
  constructor(path: string, disk: ChangeDisk, log?: Logger) {
    const [id = "", timeMs, clusterId = "", revision] = FOLDER_NAME.exec(basename(path)) ?? [];
    this.id = id;
    this.clusterId = clusterId;
    this.origin = { revision: Number(revision), timeMs: Number(timeMs) };
    this.directory = new ChangeDirectory(path, disk, log ?? silentLogger, {
      earlierReaderOf,
      isReadOnly: log === undefined,
    });
    this.start = new HistoryStart(join(path, "start"), disk, upgradeStart);
    this.start.advanceTo(this.origin.revision);
  }

  /** Returns the timelines in a recorder's directory, oldest first, without reading them. `path` can also be one timeline. */
  static async list(path: string, disk: ChangeDisk, log?: Logger): Promise<Timeline[]> {
    const names = await disk.run((fs) => fs.readDirectory(path));
    await disk.run((fs) => assertKnownFormat(fs, FOLDER_NAME.test(basename(path)) ? dirname(path) : path));
    const paths = [path, ...names.map((name) => join(path, name))];
    return paths
      .filter((each) => FOLDER_NAME.test(basename(each)))
      .map((each) => new Timeline(each, disk, log));
  }

  /** The revision after which nothing has been recorded. */
  get lastRevision(): number {
    return Math.max(this.start.revision, this.start.dropped.revision, this.directory.files.at(-1)?.to ?? 0);
  }

  /** Reads the list of files, and then the start, which the recorder advances before it deletes files. */
  async load(): Promise<void> {
    await this.directory.scan();
    if (this.directory.laterFormat !== undefined) throw this.directory.laterFormat;
    await this.start.load();
  }

  /**
   * Returns the evidence that a cluster does not have the recorded past, or undefined if there is none. etcd has no ID for a
   * timeline. A restore can keep the cluster ID and can raise the revision, so the last changes are compared too.
   */
  async findDivergence(store: Namespace, lastRevision = this.lastRevision): Promise<string | undefined> {
    const namespace = fromUtf8(store.prefix);
    const records = await this.#lastRecords(namespace);
    const { clusterId, revision } = await readHeader(store);
    if (hexId(clusterId) !== this.clusterId)
      return `the cluster ID is ${hexId(clusterId)} instead of ${this.clusterId}`;
    if (revision < lastRevision) return `the revision has gone back from ${lastRevision} to ${revision}`;
    const matches = await Promise.all(records.map((record) => mayHaveChange(store, record, namespace)));
    const missing = records.find((_, index) => !matches[index]);
    return missing && `the cluster does not have the recorded change of revision ${missing.modRevision}`;
  }

  /**
   * Returns the last change of each of the keys that were changed last. Clients rewrite a few keys all the time, also after a restore,
   * so the evidence is in the others.
   */
  async #lastRecords(key: ByteString): Promise<ChangeRecord[]> {
    const records = new Map<ByteString, ChangeRecord>();
    let readBytes = 0;
    for (const file of this.directory.files.toReversed()) {
      if (records.size >= SAMPLE_KEYS || (records.size > 0 && readBytes >= SAMPLE_FILE_BYTES_MAX)) break;
      const page = new PageCollector({
        ...file,
        ...SAMPLE_PAGE,
        ranges: [{ key, rangeEnd: prefixEnd(key) }],
      });
      try {
        await page.addFrom(this.directory, file, file, async () => undefined);
      } catch (error) {
        if (this.directory.files.includes(file)) throw error;
        // The file was merged or is corrupt, and has left the list.
        return this.#lastRecords(key);
      }
      readBytes += file.rawBytes;
      for (const { record } of page.settle()) if (!records.has(record.key)) records.set(record.key, record);
    }
    return [...records.values()].slice(0, SAMPLE_KEYS);
  }
}

/** Returns the header of a linearizable read, which needs permission for the first key of the namespace. */
export async function readHeader(store: Namespace) {
  return (await store.kv.range("\0", { countOnly: true })).header;
}

/** Returns false if the cluster cannot have had a change. */
async function mayHaveChange(
  store: Namespace,
  record: ChangeRecord,
  namespace: ByteString,
): Promise<boolean> {
  const key = toBytes(record.key.slice(namespace.length) as ByteString);
  if (key.length === 0) return true;
  try {
    const [then] = (await store.kv.range(key, { revision: record.modRevision })).kvs;
    return then === undefined ? record.tombstone : isSameVersion(then, record);
  } catch (error) {
    const { etcdCode } = error as MetaStoreError;
    if (etcdCode === "permissionDenied") return true;
    if (etcdCode !== "compacted") throw error;
  }
  const [now] = (await store.kv.range(key)).kvs;
  // The key may have been deleted since, and created again.
  if (now === undefined || now.createRevision > record.modRevision) return true;
  if (now.revision <= record.modRevision) return isSameVersion(now, record);
  return now.createRevision === record.createRevision && now.version > record.version;
}

function isSameVersion({ message }: KeyValue, record: ChangeRecord): boolean {
  return (
    !record.tombstone &&
    message.modRevision === record.modRevision &&
    (record.isThinned || message.value === record.value)
  );
}
