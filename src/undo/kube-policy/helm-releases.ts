/**
 * Treats a Helm release as one object. Helm stores a numbered record for each revision, and an upgrade deletes whatever the manifest
 * of the last record has and the new one lacks. An old record among those of a new installation can therefore delete its claims.
 */

import { coverOf, ignoringGaps, type UndoStore } from "../../history/index.ts";
import { releaseRecordOf } from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { type ByteString, compare } from "../../lib/text/byte-string.ts";
import { isWrite, readVersions } from "../../plan/index.ts";
import { objectChanges } from "../change-sets/cascades/object-state.ts";
import type { Decision, Verdict } from "./object-rules.ts";

/** Returns the records among some decisions, by their release. */
export function recordsByRelease(decisions: Iterable<Decision>): Map<ByteString, Decision[]> {
  const records = [...decisions].filter(({ step }) => releaseRecordOf(step.key));
  return Map.groupBy(records, ({ step }) => releaseRecordOf(step.key)?.release as ByteString);
}

/** Returns the lowest number of the records that each release to write has got since its chosen changes, and still has. */
export async function readNewRecords(
  store: UndoStore,
  decisions: readonly Decision[],
  since: Span,
): Promise<Map<ByteString, number>> {
  const lowest = new Map<ByteString, number>();
  for (const [release, records] of recordsByRelease(decisions)) {
    const writes = records.filter(({ verdict }) => isWrite(verdict.action));
    if (writes.length === 0) continue;
    const own = new Set(
      records
        .filter(({ verdict }) => isWrite(verdict.action) || verdict.action === "unchanged")
        .map(({ step }) => step.key),
    );
    const others = (await store.listKeys(release))
      .filter((key) => releaseRecordOf(key)?.release === release && !own.has(key))
      .map((key) => ({ key }));
    const versions = await readVersions(store, others);
    const changedAt = Math.min(
      ...writes.map(({ removal, wanted }) => removal?.revision ?? wanted?.modRevision ?? 0),
    );
    const created = new Map(
      others.flatMap(({ key }, index) => {
        const version = versions[index];
        return version && version.createRevision > changedAt ? [[key, version] as const] : [];
      }),
    );
    if (created.size === 0) continue;
    // A record that an earlier undo has restored is not new. Its key had the same bytes before it was created again.
    const from = Math.min(...writes.map(({ wanted }) => wanted?.createRevision || since.from));
    const keys = coverOf([...created.keys()].sort(compare).map((key) => ({ key })));
    const onMissing = ignoringGaps(
      "a record whose past is unknown counts as new, which is the cautious result",
    );
    for await (const { key, revision, before } of objectChanges(
      store,
      { keys, from, to: since.to },
      onMissing,
    )) {
      const version = created.get(key);
      if (version && revision < version.createRevision && before?.value === version.value)
        created.delete(key);
      if (created.size === 0) break;
    }
    if (created.size > 0) lowest.set(release, Math.min(...Array.from(created.keys(), numberOf)));
  }
  return lowest;
}

/**
 * Returns the verdict of the records to write, if those would not give a whole release.
 * @param newRecord - The release's entry in the result of {@link readNewRecords}.
 */
export function releaseVerdictFor(
  records: readonly Decision[],
  newRecord: number | undefined,
): Verdict | undefined {
  const old = records.filter(({ wanted }) => wanted !== undefined);
  if (newRecord !== undefined) return outdated(old, newRecord);
  const isMissing = ({ verdict }: Decision) => ["kept", "conflict"].includes(verdict.action);
  return old.some(isMissing)
    ? { action: "kept", remark: "another record of its Helm release is not restored", isLoss: true }
    : undefined;
}

function outdated(old: readonly Decision[], newRecord: number): Verdict {
  return {
    action: "kept",
    remark:
      "its Helm release has been installed or upgraded since, and old records could make the next upgrade delete objects",
    // A release that has only continued needs no old record.
    isLoss: old.some(({ step }) => numberOf(step.key) >= newRecord),
  };
}

function numberOf(key: ByteString): number {
  return releaseRecordOf(key)?.number ?? 0;
}
