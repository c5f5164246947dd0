/** The check of `metastore doctor` that an archive is readable, intact and fresh, and belongs to the cluster. */

import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { countText } from "../../lib/text/format.ts";
import { describeTimeline, type TimelineRecord } from "../../lib/timeline.ts";
import type { CommandLines, Finding, Outcome } from "../doctor/index.ts";
import type { ArchiveLocation } from "../framework/contexts/selection.ts";
import {
  type Catalog,
  concurrentWith,
  findTimeline,
  foldersOf,
  gapsOf,
  newestPoint,
  readCatalog,
  unreadableChainError,
} from "./catalog.ts";
import { pointText } from "./choose-chain.ts";
import { openObject } from "./format.ts";
import { identitiesOf, type ObjectStore, ObjectStoreError, openStore } from "./store/index.ts";

/** Maximum age of the newest point. It allows for an archiver with a long `--interval`, which `doctor` does not know. */
const AGE_MINUTES_MAX = 5;
/** The pauses before the retries of an S3 request. They are few, so that an unreachable bucket does not hold up the report. */
const RETRY_DELAYS_MS = [200];

export class ArchiveCheck {
  /** The listing, which starts immediately, because that of a week's archive in S3 takes longer than the other checks. */
  readonly catalog: Promise<Catalog>;
  readonly #location: ArchiveLocation;
  readonly #store: Promise<ObjectStore>;
  readonly #signal: AbortSignal | undefined;

  /** @param timeoutMs - Limits the whole check. Without it, the check waits for as long as the store makes progress. */
  constructor(location: ArchiveLocation, timeoutMs?: number) {
    const signal = timeoutMs === undefined ? undefined : AbortSignal.timeout(Math.ceil(timeoutMs));
    this.#signal = signal;
    this.#location = location;
    this.#store = openStore(location.url, { access: "read", retryDelaysMs: RETRY_DELAYS_MS });
    this.catalog = this.#store.then((store) => readCatalog(store, { signal }));
    // `findings` reports the failure.
    this.catalog.catch(() => undefined);
  }

  get hasTimedOut(): boolean {
    return this.#signal?.aborted === true;
  }

  /** @param timeline - The cluster's timeline, if a member has reported it. */
  async findings(timeline: TimelineRecord | undefined, commands: CommandLines): Promise<Outcome[]> {
    try {
      const catalog = await this.catalog;
      const unreadable = unreadableChainError(catalog);
      if (unreadable !== undefined) throw unreadable;
      return [...listingFindings(catalog, timeline, commands), ...(await this.#keyFindings(catalog))];
    } catch (error) {
      if (this.hasTimedOut) return [{ notChecked: "the archive was not read in time; raise --timeout" }];
      if (error instanceof StorageFailure) return [findingOf("archive-damaged", "is damaged", error)];
      if (!(error instanceof ObjectStoreError || error instanceof UsageError)) throw error;
      return [findingOf("archive-unreadable", "cannot be read from this host", error)];
    }
  }

  /** Decrypts the manifest of the newest chain, which is small. */
  async #keyFindings(catalog: Catalog): Promise<Finding[]> {
    const chainId = newestPoint(catalog)?.chainId;
    const key = catalog.chains.find(({ id }) => id === chainId)?.restorable?.manifest.key;
    if (key === undefined) return [];
    if (key.endsWith(".age") && this.#location.identity.length === 0) {
      const message = `The archive ${catalog.url} is encrypted, and no secret key is named. Without one, export cannot read it, and it cannot be restored.`;
      const text = "Name the key file with --identity, here or in metastore context add.";
      return [{ id: "archive-key-missing", message, fix: [{ text }] }];
    }
    const store = await this.#store;
    try {
      const identities = await identitiesOf(this.#location);
      await openObject({ url: store.url, key }, store.get(key, this.#signal), identities);
      return [];
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      return [findingOf("archive-key-unusable", "cannot be decrypted", error)];
    }
  }
}

function listingFindings(
  catalog: Catalog,
  timeline: TimelineRecord | undefined,
  commands: CommandLines,
): Finding[] {
  const { url, chains } = catalog;
  const findings = chains
    .filter(({ damage }) => damage !== undefined)
    .map(({ id, damage, folder }) =>
      findingOf("archive-damaged", "is damaged", {
        message: `in chain ${id}, ${damage}`,
        hint: `Put the original objects back. To give up the chain instead, delete ${url}/${folder}/.`,
      }),
    );
  const fix = [
    { text: "Check that the URL is right and that metastore archive run is running, and read its log." },
    { text: "See what can be restored.", command: commands.local(["archive", "status", url]) },
  ];
  const own = findTimeline(catalog, timeline?.id);
  const concurrent = own === undefined ? [] : concurrentWith(catalog.timelines, own);
  for (const other of concurrent) {
    const message = `The archive ${url} also contains the timeline ${describeTimeline(other[0]!.timeline)}, which was in use at the same time as this cluster. A restore will ask which data you want.`;
    const text = `Stop the archiver of the cluster that is a copy, or give it another path. If the other timeline is the copy, delete its folders ${foldersOf(catalog, other)}.`;
    findings.push({ id: "archive-shared", message, fix: [{ text }, fix[1]!] });
  }
  const newest = newestPoint({
    ...catalog,
    timelines: catalog.timelines.filter((each) => !concurrent.includes(each)),
  });
  const gaps = gapsOf(catalog);
  if (gaps.length > 0) {
    const { before, after } = gaps.at(-1)!;
    const message = `The archive ${url} has ${countText(gaps.length, "gap")}. The newest is between ${pointText(before)} and ${pointText(after)}. The states in a gap cannot be restored, but later ones can.`;
    const text =
      "Find out from the archiver's log why it fell behind. The gap expires with the chain before it.";
    findings.push({ id: "archive-gap", message, fix: [{ text }, fix[1]!] });
  }
  // After a restore, the archive ends with the parent timeline until the archiver has stored a new base.
  if (newest && timeline && ![timeline.id, timeline.parentId].includes(newest.timeline.id)) {
    const message = `The archive ${url} ends with the timeline ${describeTimeline(newest.timeline)}, but this cluster has the timeline ${describeTimeline(timeline)}. A restore would not return this cluster's data.`;
    findings.push({ id: "archive-foreign", message, fix });
  } else if (newest === undefined) {
    findings.push({ id: "archive-stale", message: `The archive ${url} contains nothing to restore.`, fix });
  } else if (Date.now() - newest.timeMs > AGE_MINUTES_MAX * 60_000) {
    const message = `The archive ${url} ends with ${pointText(newest)}, more than ${AGE_MINUTES_MAX} minutes ago. Later writes cannot be restored.`;
    findings.push({ id: "archive-stale", message, fix });
  }
  return findings;
}

function findingOf(
  id: Finding["id"],
  state: string,
  cause: { message: string; hint?: string | undefined },
): Finding {
  return {
    id,
    message: `The archive ${state}: ${cause.message}.`,
    fix: cause.hint ? [{ text: cause.hint }] : [],
  };
}
