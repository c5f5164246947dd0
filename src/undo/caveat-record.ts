/** Turns caveats into the fields of a JSON document. docs/reference/formats.md describes them. */

import type { Gap } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { commandText } from "../lib/text/command-text.ts";
import { type Caveat, caveatText, gapsIn, neighboursIn, ofKind, redoneIn } from "./caveats.ts";
import type { ChangeSet } from "./change-sets/change-set.ts";

/** How an adapter writes the things that its other documents have too. */
export interface RecordFormat {
  readonly key: (key: ByteString) => object;
  readonly set: (set: ChangeSet) => object;
  readonly gaps: (gaps: readonly Gap[]) => object;
}

/** The kinds that have a field of their own, or that only text shows. A kind that is not listed appears in `otherCaveats`. */
const documentedKinds: readonly Caveat["kind"][] = [
  ...([
    "gap",
    "historyStart",
    "laterGap",
    "redone",
    "neighbours",
    "periodEdge",
    "rewritten",
    "runCreations",
  ] as const),
  ...(["busyKeys", "nearbyBusyKeys", "leasedKeys", "kubernetesKeys", "releasedKeys"] as const),
  // Only text shows these.
  ...(["precedingGap", "unstamped", "note", "noChange"] as const),
];

/** A kind without a caveat has no field. */
export function caveatRecord(caveats: readonly Caveat[], format: RecordFormat): Record<string, unknown> {
  const gaps = gapsIn(caveats);
  const redone = redoneIn(caveats);
  const keysOf = (kind: "nearbyBusyKeys" | "leasedKeys" | "kubernetesKeys" | "rewritten") =>
    ofKind(caveats, kind).flatMap(({ keys }) => keys.map(format.key));
  const revisionsOf = (kind: "releasedKeys" | "runCreations") =>
    ofKind(caveats, kind).flatMap(({ revisions }) =>
      Array.from(revisions, ([key, revision]) => ({ ...format.key(key), revision })),
    );
  const lists = {
    laterGaps: ofKind(caveats, "laterGap").map(({ gap: { from, to } }) => ({ from, to })),
    busyKeys: ofKind(caveats, "busyKeys")
      .flatMap(({ writes }) => writes)
      .map(({ key, spans }) => ({ ...format.key(key), spans })),
    nearbyBusyKeys: keysOf("nearbyBusyKeys"),
    leasedKeys: keysOf("leasedKeys"),
    kubernetesKeys: keysOf("kubernetesKeys"),
    rewrittenKeys: keysOf("rewritten"),
    releasedKeys: revisionsOf("releasedKeys"),
    createdKeys: revisionsOf("runCreations"),
    periodEdges: ofKind(caveats, "periodEdge").map(({ flag, isIncluded, from, to }) => ({
      flag,
      included: isIncluded,
      from,
      to,
    })),
    neighbours: neighboursIn(caveats).map(format.set),
    otherCaveats: caveats.filter(({ kind }) => !documentedKinds.includes(kind)).map(otherCaveatRecord),
  };
  return {
    ...(redone && { redone }),
    ...(gaps.length > 0 && format.gaps(gaps)),
    ...Object.fromEntries(Object.entries(lists).filter(([, items]) => items.length > 0)),
  };
}

function otherCaveatRecord(caveat: Caveat): object {
  const { sentence, advice = [] } = caveatText(caveat);
  const commands = advice.flatMap(({ command }) => (command ? commandText(...command) : []));
  return {
    kind: caveat.kind,
    effect: caveat.effect,
    text: sentence,
    ...(commands.length > 0 && { commands }),
  };
}
