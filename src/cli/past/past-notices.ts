/** Tells the user where the history of a store is inexact or incomplete. */

import { namesIn } from "../../history/index.ts";
import { isUnwantedRoutinePrefix } from "../../kubernetes/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import type { Filter } from "../../undo/index.ts";
import { quotedKey } from "../framework/output/escape.ts";
import type { Output } from "../framework/output/output.ts";
import type { ProgressLine } from "../framework/terminal/progress.ts";
import type { PastStore } from "./past-store.ts";

/** Says so if the recorder is stopped or behind. Until etcd compacts, the changes themselves do not show that. */
export async function reportRecorder(out: Output, store: PastStore): Promise<void> {
  const lag = await store.recorded?.findLag();
  if (lag === undefined) return;
  const { isStopped, recorded, latest, timeMs } = lag;
  out.notice(
    `The recorder is ${isStopped ? "not running on this directory" : "behind"}: its files end at revision ${recorded} (${new Date(timeMs).toISOString()}), and etcd is at ${latest}.`,
  );
  out.notice(
    `Later changes can be undone only until etcd compacts them. ${isStopped ? "Start" : "Check the log of"} "metastore record".`,
  );
}

/** Names each of the user's times that a recorder cannot convert to a revision with certainty. */
export async function reportLateTimes(
  out: Output,
  store: PastStore,
  ...times: (Date | undefined)[]
): Promise<void> {
  for (const time of times.filter((each) => each !== undefined)) {
    const found = await store.recordedRevisionAt(time.getTime());
    if (found?.isCertain === false)
      out.notice(
        `Revision ${found.revision + 1} was recorded late or not yet, so it and later ones may be older than ${time.toISOString()}. They count as newer.`,
      );
  }
}

/** Does the same for a period, which begins after the last revision that precedes `since`. */
export function reportLatePeriod(out: Output, store: PastStore, { since, until }: Filter): Promise<void> {
  return reportLateTimes(out, store, since && new Date(since.getTime() - 1), until);
}

/**
 * Returns a function that says once for each prefix that its changes are missing. Kubernetes' leases and events count only if the
 * filter names them.
 */
export function excludedReporter(
  out: Output,
  progress: ProgressLine,
  store: PastStore,
  filter: Filter,
): (prefix: ByteString) => void {
  const reported = new Set<ByteString>();
  const [kind, owner] = store.recorded ? ["recorded", "recorder"] : ["compacted", "server"];
  return (prefix) => {
    if (reported.has(prefix) || isUnwantedRoutinePrefix(prefix, namesIn(filter))) return;
    reported.add(prefix);
    progress.clear();
    out.notice(
      `The ${kind} changes under ${quotedKey(toBytes(prefix))} are left out, because of the ${owner}'s --change-log-exclude.`,
    );
  };
}
