/** The rules for the data directory, the quota, the cache, automatic compaction and corruption checks. */

import type { ChangeLogSettings } from "../../../history/change-files/index.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { UsageError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { EngineKind } from "../../storage/index.ts";
import { flags } from "../flags/flags.ts";
import {
  type AvailableMemory,
  defaultQuotaBytes,
  type MemoryBudget,
  memoryBudgetOf,
  quotaBytesMax,
} from "../memory-budget.ts";
import type { FlagValues } from "../parse/flag-values.ts";
import { parseDurationMs } from "../parse/values.ts";

/** The storage limits in effect, which depend on the available memory. */
export interface StorageLimits {
  readonly memory: MemoryBudget;
  /**
   * Memory for the RocksDB engine's caches (--storage-cache-bytes). Half of it caches the current values of
   * recently used keys.
   */
  readonly cacheSizeBytes: number;
  /**
   * The storage quota in effect, in bytes. It is Number.MAX_SAFE_INTEGER if the quota is disabled, which is
   * possible only with the RocksDB engine.
   */
  readonly quotaBytes: number;
}

/** How much history automatic compaction retains. */
export type AutoCompaction =
  | { readonly kind: "off" }
  /** No retention is set, so the history is compacted only when it nears the storage quota. */
  | { readonly kind: "quota" }
  | { readonly kind: "periodic"; readonly retentionMs: number }
  | { readonly kind: "revision"; readonly retentionRevisions: number };

/**
 * Settings for the corruption checks, in which members compare hashes of their data. An interval of 0
 * disables the corresponding check.
 */
export interface CorruptionChecks {
  /**
   * Whether a starting member compares a hash of its data with the hashes of its peers before it serves
   * clients.
   */
  readonly isAtStart: boolean;
  /** Interval between the corruption checks that hash the whole store, in milliseconds. */
  readonly contentMs: number;
  /**
   * Interval between the corruption checks that compare the hashes that members computed during their latest
   * compaction, in milliseconds.
   */
  readonly compactionMs: number;
}

/** The end of the name of a default data directory. */
export const DATA_DIR_SUFFIX = ".metastore";

const hourMs = 3_600_000;
/**
 * Maximum retention for periodic compaction when it is given as a plain number of hours (100 years). A larger number
 * is reduced to this.
 */
const hoursMax = 876_000;

/** Returns the data directory: --data-dir if set, otherwise NAME.metastore in the working directory. */
export function dataDirOf(values: FlagValues, name: string): string {
  if (values.isSet(flags.dataDir)) return values.get(flags.dataDir);
  // Reject names that would place the directory outside the working directory.
  if (/[/\\\0]/.test(name) || name === "." || name === "..") {
    throw new UsageError(
      `cannot derive a data directory from the member name ${JSON.stringify(name)}`,
      "Set --data-dir, or choose a --name that is a plain file name without slashes.",
    );
  }
  return name + DATA_DIR_SUFFIX;
}

/** The places in which etcd would keep its data. Both are empty if --data-dir is set. */
export interface EtcdLocations {
  /** The default data directories of etcd and of Bitnami's image. */
  readonly dataDirs: readonly string[];
  /** Paths that exist in the image only if a volume is mounted there. */
  readonly volumes: readonly string[];
}

export function etcdLocationsOf(values: FlagValues, name: string, isInContainer: boolean): EtcdLocations {
  if (values.isSet(flags.dataDir)) return { dataDirs: [], volumes: [] };
  return { dataDirs: [`${name}.etcd`, "/bitnami/etcd/data"], volumes: isInContainer ? ["/bitnami"] : [] };
}

/** Adds a warning for each default that the available memory has lowered. */
export function warnAboutLoweredDefaults(
  values: FlagValues,
  { memory, quotaBytes, cacheSizeBytes }: StorageLimits,
  compaction: AutoCompaction,
): void {
  if (values.get(flags.quotaBackendBytes) === 0 && quotaBytes < limits.quotaBytes) {
    values.warnings.push(
      `the default storage quota does not fit in memory, so the quota is ${quotaBytes} bytes. ` +
        `${memory.adviceFor(limits.quotaBytes)} Alternatively, use --storage rocksdb, or accept this quota with --quota-backend-bytes=${quotaBytes}.` +
        (compaction.kind === "off"
          ? " Automatic compaction is off, so the history will fill the quota unless you set --auto-compaction-retention."
          : ""),
    );
  }
  const isCacheDefault = values.get(flags.engine) === "rocksdb" && !values.isSet(flags.storageCacheBytes);
  if (isCacheDefault && cacheSizeBytes < values.get(flags.storageCacheBytes)) {
    values.warnings.push(
      `the default of --storage-cache-bytes does not fit in memory, so the cache is limited to ${cacheSizeBytes} bytes.`,
    );
  }
}

export function storageLimitsOf(values: FlagValues, available: AvailableMemory): StorageLimits {
  const engine = values.get(flags.engine);
  const memory = memoryBudgetOf(engine, available);
  const quotaBytes = quotaOf(values, engine, memory);
  return { memory, quotaBytes, cacheSizeBytes: cacheSizeOf(values, memory) };
}

/**
 * Returns the effective quota. As in etcd, 0 selects the default and a negative value disables the quota. A quota that
 * does not fit in memory is capped rather than rejected, so that command lines written for etcd still start.
 */
function quotaOf(values: FlagValues, engine: EngineKind, memory: MemoryBudget): number {
  const given = values.get(flags.quotaBackendBytes);
  if (given === 0) return defaultQuotaBytes(engine, memory);
  const requestedBytes = given < 0 ? Number.MAX_SAFE_INTEGER : given;
  const bytesMax = quotaBytesMax(engine, memory);
  if (requestedBytes <= bytesMax) return requestedBytes;
  values.warnings.push(
    `--quota-backend-bytes=${given} does not fit in memory, so the quota is ${bytesMax} bytes. ` +
      `${memory.adviceFor(given < 0 ? 2 * bytesMax : given)} Alternatively, use --storage rocksdb.`,
  );
  return bytesMax;
}

function cacheSizeOf(values: FlagValues, memory: MemoryBudget): number {
  const requestedBytes = values.get(flags.storageCacheBytes);
  const cacheBytes = Math.min(requestedBytes, Math.max(limits.storageCacheBytesMin, memory.storeBytes));
  if (cacheBytes < requestedBytes && values.isSet(flags.storageCacheBytes)) {
    values.warnings.push(
      `--storage-cache-bytes=${requestedBytes} does not fit in memory, so the cache is limited to ${cacheBytes} bytes.`,
    );
  }
  return cacheBytes;
}

/**
 * Parses --auto-compaction-retention. In "periodic" mode it is a number of hours or a duration, and in
 * "revision" mode a number of revisions. 0 disables automatic compaction.
 *
 * @param isEtcd - Whether the member runs under the name etcd, where an unset retention also disables it.
 * @throws UsageError for an invalid value. This includes negative numbers, which once made etcd compact in a
 *   loop.
 */
export function autoCompactionOf(values: FlagValues, isEtcd: boolean): AutoCompaction {
  const mode = values.get(flags.autoCompactionMode);
  if (!values.isSet(flags.autoCompactionRetention)) return { kind: isEtcd ? "off" : "quota" };
  const retention = values.raw(flags.autoCompactionRetention);
  const count = /^\+?\d{1,19}$/.test(retention.text) ? Number(retention.text) : undefined;
  if (mode === "periodic") {
    const retentionMs = count === undefined ? parseDurationMs(retention) : Math.min(count, hoursMax) * hourMs;
    return retentionMs === 0 ? { kind: "off" } : { kind: "periodic", retentionMs };
  }
  const retentionRevisions = Math.min(
    count ?? Math.round(parseDurationMs(retention) * 1e6),
    Number.MAX_SAFE_INTEGER,
  );
  if (retentionRevisions === 0) return { kind: "off" };
  if (count === undefined) {
    values.warnings.push(
      `${retention.source}: in revision mode, the duration ${retention.text} is read as ${retentionRevisions} revisions (one per nanosecond, as in etcd); set --auto-compaction-mode=periodic to retain history by time`,
    );
  }
  return { kind: "revision", retentionRevisions };
}

/** Returns whether the history is compacted on a schedule, which a retention sets. */
export function hasRetention({ kind }: AutoCompaction): boolean {
  return kind === "periodic" || kind === "revision";
}

/**
 * @param isEtcd - Whether the member runs under the name etcd, where a compaction erases data unless a flag says otherwise.
 * @param hasFiles - Whether the member has saved changes, which only an explicit retention of 0 may delete.
 */
export function changeLogOf(values: FlagValues, isEtcd: boolean, hasFiles: boolean): ChangeLogSettings {
  const isRetentionDefault = !values.isSet(flags.changeLogRetentionMs);
  const isOffByDefault = isEtcd && isRetentionDefault;
  if (isOffByDefault && hasFiles)
    values.warnings.push(
      "the change log stays on, because the data directory has one; set --change-log-retention to a duration to keep it, or to 0 to delete it",
    );
  return {
    retentionMs: isOffByDefault && !hasFiles ? 0 : values.get(flags.changeLogRetentionMs),
    isRetentionDefault,
    sizeBytesMax: values.get(flags.changeLogBytesMax),
    excluded: values.get(flags.changeLogExclude).map(fromUtf8).sort(),
    isExcludedDefault: !values.isSet(flags.changeLogExclude),
  };
}

export function corruptionChecksOf(values: FlagValues): CorruptionChecks {
  const gates = values.get(flags.featureGates);
  const compactionMs = values.get(flags.compactHashCheckTimeMs);
  return {
    isAtStart: gates.hasInitialCorruptCheck,
    contentMs: values.get(flags.corruptCheckTimeMs),
    compactionMs: gates.hasCompactHashCheck ? compactionMs : 0,
  };
}
