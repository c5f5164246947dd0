/**
 * Carries out `compact --forget --match` on a member's change log. An erased value is stored like a thinned one, so its change stays,
 * and the replicated state says which of the two it is. Until the files have been rewritten, every read drops the values.
 */

import type { KeyErasure } from "../../codec/index.ts";
import {
  type ChangeFile,
  type ChangeRecord,
  mayHaveKeysIn,
  mergeFiles,
  type StoredChange,
} from "../../history/change-files/index.ts";
import { erasedRevisionsOf, keySetOf } from "../../history/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { type ErasedLog, readErasureCount } from "./erasure-record.ts";

export class KeyEraser {
  /** The count of the last erasure that is known to have left the files. */
  completedCount = 0;
  readonly #changeLog: ErasedLog;
  #running: Promise<void> = Promise.resolve();

  constructor(changeLog: ErasedLog) {
    this.#changeLog = changeLog;
  }

  /** The count of the last erasure with a pattern, or 0. */
  get requestedCount(): number {
    return this.#changeLog.state.keyErasures.at(-1)?.count ?? 0;
  }

  /** The highest revision of an erasure with a pattern, or 0. */
  get lastRevision(): number {
    return lastRevisionOf(this.#changeLog.state.keyErasures);
  }

  /** True while a file may still have an erased value. */
  get isPending(): boolean {
    return this.completedCount < this.requestedCount;
  }

  get #pending(): KeyErasure[] {
    return this.#changeLog.state.keyErasures.filter(({ count }) => count > this.completedCount);
  }

  /** Returns changes without their erased values. */
  readonly mask = async (changes: readonly StoredChange[]): Promise<readonly StoredChange[]> => {
    const { keyErasures } = this.#changeLog.state;
    const { lastRevision } = this;
    if (changes.every(({ record }) => record.modRevision > lastRevision)) return changes;
    const erasedRevisionOf = erasedRevisionsOf(keyErasures);
    const pendingRevisionOf = erasedRevisionsOf(this.#pending);
    const survivors = new Map<ByteString, ChangeRecord | undefined>();
    const masked = [...changes];
    for (const [index, { record, previous }] of changes.entries()) {
      const { key, modRevision, sub, tombstone } = record;
      const revision = erasedRevisionOf(key);
      if (modRevision > revision) continue;
      let isErased = record.isThinned;
      if (!isErased && !tombstone && modRevision <= pendingRevisionOf(key)) {
        if (!survivors.has(key)) survivors.set(key, await this.#readSurvivor(key, revision));
        const survivor = survivors.get(key);
        isErased = survivor?.modRevision !== modRevision || survivor.sub !== sub;
      }
      masked[index] = { record: isErased ? erased(record) : record, previous: previous && erased(previous) };
    }
    return masked;
  };

  /**
   * Returns the version that was current at an erasure. If the store has been compacted further, it is a later one. The put of the
   * current version then loses its value too, but the change that has replaced it keeps a copy.
   */
  async #readSurvivor(key: ByteString, revision: number): Promise<ChangeRecord | undefined> {
    const { store } = this.#changeLog.state;
    const oldest = Math.max(revision, store.intactRevision);
    const reader = store.openChanges(oldest);
    return await reader.lastRecord(key, oldest).finally(reader.close);
  }

  /** Resolves once no file has a value of the erasures so far. A failure deletes no readable file, which has the other keys' history. */
  run(): Promise<void> {
    this.#running = this.#running.catch(() => undefined).then(() => this.#eraseFromAllFiles());
    return this.#running;
  }

  async #eraseFromAllFiles(): Promise<void> {
    if (!this.isPending) return;
    const changeLog = this.#changeLog;
    const { directory } = changeLog;
    this.completedCount = Math.max(this.completedCount, await readErasureCount(changeLog));
    const erasures = this.#pending;
    const last = erasures.at(-1);
    if (last === undefined) return;
    const revision = lastRevisionOf(erasures);
    const clean = new Set<ChangeFile>();
    const nextFile = () => directory.files.find((file) => file.from <= revision && !clean.has(file));
    await changeLog.waitUntilSaved();
    do {
      for (let file = nextFile(); file !== undefined; file = nextFile())
        clean.add(await this.#eraseFrom(file, erasures));
      // A merge or a download that began earlier may still add a file with such values.
      await directory.waitForPendingFiles();
      await directory.removeUnlisted(revision + 1);
    } while (nextFile() !== undefined);
    this.completedCount = last.count;
  }

  /** Returns the file that has replaced `file`, or else `file`, which then has no such values or has left the log. */
  async #eraseFrom(file: ChangeFile, erasures: readonly KeyErasure[]): Promise<ChangeFile> {
    const { directory, pause } = this.#changeLog;
    try {
      const hasKeys = await this.#hasMatchingKeys(file, erasures);
      return hasKeys ? await mergeFiles(directory, [file], file.from, pause) : file;
    } catch (error) {
      await pause();
      if (!directory.isReadable(file)) await directory.remove([file]);
      if (directory.files.includes(file)) throw error;
      // The file has been merged or thinned meanwhile, or was corrupt.
      return file;
    }
  }

  #hasMatchingKeys(file: ChangeFile, erasures: readonly KeyErasure[]): Promise<boolean> {
    const { directory, pause } = this.#changeLog;
    const keys = keySetOf({ match: erasures.map(({ pattern }) => pattern) });
    return directory.read(file, async (reader) => {
      for (const entry of await reader.index()) {
        if (!keys.ranges.some((range) => mayHaveKeysIn(entry, range))) continue;
        if ((await reader.block(entry, { hasKey: keys.has, keysOnly: true })).length > 0) return true;
        await pause();
      }
      return false;
    });
  }
}

function lastRevisionOf(erasures: readonly KeyErasure[]): number {
  return erasures.reduce((highest, { revision }) => Math.max(highest, revision), 0);
}

function erased(record: ChangeRecord): ChangeRecord {
  return { ...record, value: EMPTY, isThinned: true, isErased: true };
}
