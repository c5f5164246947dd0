/** Keeps what the compactions of an archive replay remove, in a temporary change log like that of a member. */

import { join } from "node:path";
import type { Erasure } from "../../../history/index.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import type { Clock } from "../../../lib/clock.ts";
import { NodeFs } from "../../../lib/fs/fs.ts";
import { silentLogger } from "../../../lib/logger.ts";
import { noMetrics } from "../../../lib/metrics/metrics.ts";
import { ChangeLog, copyFiles, Upkeep } from "../../change-log/index.ts";
import type { StateMachine } from "../../state/index.ts";
import { pathsIn } from "../../storage/index.ts";
import { createScratchDirectory, type ScratchDirectory } from "../../util/scratch-directory.ts";
import type { OfflineHistory } from "../offline-backup.ts";
import { cannotCreate } from "../save.ts";

/** The restored members apply their own retention and size limit. Only the free space of the disk limits this log. */
const UNLIMITED = { retentionMs: Number.MAX_SAFE_INTEGER, sizeBytesMax: Number.MAX_SAFE_INTEGER };
const noPeers = { ids: () => [], call: () => Promise.reject(new Error("a replay has no peers")) };

export interface HistoryOptions {
  /** The directory in which the temporary one is created. */
  readonly scratchParent: string;
  /** The erasures that the archive records outside the replayed part. */
  readonly erasures: readonly Erasure[];
  readonly onWarning: (text: string) => void;
}

/** Call `attach` for each state machine of the replay, then `finish`, and `close` in any case. */
export class ReplayedHistory {
  readonly #options: HistoryOptions;
  readonly #clock: Clock;
  readonly #fs = new NodeFs();
  #directory: ScratchDirectory | undefined;
  #changeLog: ChangeLog | undefined;

  constructor(options: HistoryOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** Saves the changes of a state machine that is still empty. Its predecessor must have finished its compactions. */
  async attach(state: StateMachine, excluded: readonly ByteString[]): Promise<void> {
    const { scratchParent, onWarning } = this.#options;
    await this.#changeLog?.close();
    if (this.#directory === undefined) {
      this.#directory = await createScratchDirectory(scratchParent).catch((error: unknown) => {
        throw cannotCreate(`a temporary directory in ${scratchParent}`, error);
      });
      await this.#fs.createDirectory(this.#memberPath);
    }
    const warn = (message: string, fields = {}): void =>
      onWarning(
        `some changes may be missing from the restored history: ${message} ${JSON.stringify(fields)}`,
      );
    this.#changeLog = new ChangeLog(state, {
      settings: { ...UNLIMITED, excluded },
      paths: pathsIn(this.#memberPath),
      fs: this.#fs,
      clock: this.#clock,
      log: { ...silentLogger, warn },
    });
  }

  /** Carries out every erasure on the replayed state and on the files, and returns the history for a backup of that state. */
  async finish(): Promise<OfflineHistory> {
    const changeLog = this.#changeLog!;
    const { state, directory, options } = changeLog;
    const { store } = state;
    const later = this.#options.erasures.filter(
      ({ pattern, revision }) =>
        !state.erasures.some((own) => own.pattern === pattern && own.revision >= revision),
    );
    for (const erasure of later)
      state.erase({ ...erasure, revision: Math.min(erasure.revision, store.currentRevision) });
    if (later.some(({ revision }) => revision > store.currentRevision))
      this.#options.onWarning(
        "the archive records a later compact --forget, so the old values that it covers are not restored. A value that was " +
          "still current at the restored point is back; if it is secret, replace it and repeat the erasure",
      );
    await store.compactionFinished();
    await changeLog.waitUntilSaved();
    await new Upkeep(changeLog, noPeers, noMetrics).eraseForgotten();
    return { excluded: options.settings.excluded, files: copyFiles(directory, changeLog.span) };
  }

  async close(): Promise<void> {
    try {
      await this.#changeLog?.close();
    } finally {
      await this.#directory?.remove();
    }
  }

  get #memberPath(): string {
    return join(this.#directory!.path, "member");
  }
}
