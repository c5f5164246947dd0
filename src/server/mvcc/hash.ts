import { crc32c } from "../../lib/hash/crc32c.ts";
import type { Engine, EngineView, VersionedRecord } from "../storage/index.ts";
import { type RecordPage, viewOf } from "./range/pagination.ts";
import { encodedBytesMax, encodeRecord } from "./storage-encoding.ts";

const BUFFER_BYTES = 65_536;
const BITE_RECORDS_MAX = 256;
const BITE_BYTES_MAX = 262_144;
/** etcd hashes the name of the bucket first. */
const BUCKET_NAME = "key";

/** What a hash is of: the state at `revision` of a store compacted at `compactRevision` (semantics-kv-mvcc 9.1). */
export interface HashScope {
  readonly compactRevision: number;
  readonly revision: number;
  /**
   * Whether a tombstone that is the newest record of its key belongs to what is kept: "none" for HashKV, "recent"
   * (at `revision` itself) for the hash that a compaction leaves.
   */
  readonly keptTombstones: "none" | "recent";
}

/** One checksum over many records, through one buffer. */
class RecordHash {
  readonly #buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  #filled: number;
  #checksum = 0;

  constructor() {
    this.#filled = this.#buffer.write(BUCKET_NAME, "latin1");
  }

  add(record: VersionedRecord): void {
    const needed = encodedBytesMax(record);
    if (this.#filled + needed > BUFFER_BYTES) this.#flush();
    if (needed > BUFFER_BYTES) {
      const large = Buffer.allocUnsafe(needed);
      this.#checksum = crc32c(large.subarray(0, encodeRecord(record, large, 0)), this.#checksum);
    } else {
      this.#filled = encodeRecord(record, this.#buffer, this.#filled);
    }
  }

  digest(): number {
    this.#flush();
    return this.#checksum;
  }

  #flush(): void {
    this.#checksum = crc32c(this.#buffer.subarray(0, this.#filled), this.#checksum);
    this.#filled = 0;
  }
}

/**
 * CRC-32C over the records of the scope as etcd would store them, in bites of about a millisecond with
 * `yieldControl` between them. The answer does not depend on how far the removal up to scope.compactRevision has
 * come; no removal beyond that may begin meanwhile (Compactor.pin).
 */
export async function hashRecords(
  engine: Engine,
  scope: HashScope,
  yieldControl: () => Promise<void>,
): Promise<number> {
  const bite = new Bite(yieldControl);
  const keepsAny = await holdsKept(engine, scope, bite);
  const hash = new RecordHash();
  const revisionAsked = (record: VersionedRecord): number | undefined => {
    if (record.modRevision > scope.compactRevision || record.tombstone) return undefined;
    return keepsAny ? scope.revision : scope.compactRevision;
  };
  for await (const { records, view } of viewedPages(engine, 0, scope.revision, revisionAsked)) {
    for (const record of records) {
      if (isHashed(record, view, scope, keepsAny)) hash.add(record);
      if (bite.isFullWith(record)) await bite.end();
    }
  }
  return hash.digest();
}

/** Counts work, so that it can stop for others in time. */
class Bite {
  readonly #yieldControl: () => Promise<void>;
  #records = 0;
  #bytes = 0;

  constructor(yieldControl: () => Promise<void>) {
    this.#yieldControl = yieldControl;
  }

  isFullWith(record: VersionedRecord): boolean {
    this.#records++;
    this.#bytes += record.key.length + record.value.length;
    return this.#records >= BITE_RECORDS_MAX || this.#bytes >= BITE_BYTES_MAX;
  }

  async end(): Promise<void> {
    this.#records = 0;
    this.#bytes = 0;
    await this.#yieldControl();
  }
}

interface ViewedPage {
  readonly records: RecordPage;
  /** Answers newest() for each record's key, at the revision that was said to be asked for. */
  readonly view: EngineView;
}

/** The records whose revision is from `from` to `to`. */
async function* viewedPages(
  engine: Engine,
  from: number,
  to: number,
  revisionAsked: (record: VersionedRecord) => number | undefined,
): AsyncGenerator<ViewedPage> {
  const cursor = engine.records(from, to);
  try {
    for (;;) {
      const next = cursor.next(BITE_RECORDS_MAX);
      let rest = next instanceof Promise ? await next : next;
      if (rest.length === 0) return;
      while (rest.length > 0) {
        const { loader } = engine;
        const viewed = loader === undefined ? undefined : await viewOf(loader, rest, revisionAsked);
        const count = viewed?.count ?? rest.length;
        yield { records: rest.slice(0, count), view: viewed?.view ?? engine };
        rest = rest.slice(count);
      }
    }
  } finally {
    cursor.close();
  }
}

/**
 * Whether a compaction at scope.revision would keep anything; etcd filters nothing when it would not. Looks from the end:
 * the last records are the most likely to be the newest of their keys.
 */
async function holdsKept(engine: Engine, scope: HashScope, bite: Bite): Promise<boolean> {
  let to = scope.revision;
  for (let count = BITE_RECORDS_MAX; to >= 0; count *= 2) {
    const from = Math.max(0, to - count);
    for await (const { records, view } of viewedPages(engine, from, to, () => scope.revision)) {
      for (const record of records) {
        if (isKept(record, view, scope)) return true;
        if (bite.isFullWith(record)) await bite.end();
      }
    }
    to = from - 1;
  }
  return false;
}

function isHashed(record: VersionedRecord, view: EngineView, scope: HashScope, keepsAny: boolean): boolean {
  if (record.modRevision > scope.compactRevision) return true;
  // Old etcd removed a tombstone at the compact revision, new etcd keeps it: neither hashes it.
  if (record.tombstone) return false;
  if (keepsAny) return isKept(record, view, scope);
  return isNewest(record, view, scope.compactRevision);
}

function isKept(record: VersionedRecord, view: EngineView, scope: HashScope): boolean {
  if (!isNewest(record, view, scope.revision)) return false;
  return !record.tombstone || (scope.keptTombstones === "recent" && record.modRevision === scope.revision);
}

/** Whether the record, which is not above `revision`, is the newest of its key up to it. */
function isNewest(record: VersionedRecord, view: EngineView, revision: number): boolean {
  const newest = view.newest(record.key, revision);
  return newest?.modRevision === record.modRevision && newest.sub === record.sub;
}
