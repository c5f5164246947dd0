/** Turns the arguments of `log`, `revert` and `undo` into a selection, and into the commands that their hints suggest. */

import { allKeys, type MetaStoreClient } from "../../client/index.ts";
import { fromBytes } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import {
  type ChangeSetSpan,
  changeSetId,
  isKubernetesWrite,
  NAMESPACES_PREFIX,
  parseChangeSetId,
} from "../../undo/index.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { keyText, shellWord } from "../cli/output/escape.ts";
import type { Change } from "./change.ts";
import { type KeySet, keySetOf } from "./key-set.ts";
import {
  deletionsOf,
  isDeletionStep,
  keyOfNamespace,
  keysOfNamespace,
  latestDeletionOf,
  type NamespaceDeletion,
} from "./namespace-deletion.ts";
import { gapError } from "./omissions.ts";
import type { PastReader } from "./past-reader.ts";
import { Selection, type SelectionFlagValues, type TimeLimits } from "./selection.ts";

export interface SelectionArguments {
  readonly prefixes: readonly Buffer[];
  readonly flags: SelectionFlagValues;
  readonly changeSet: ChangeSetSpan | undefined;
}

/** The selection of the changes that deleted a Kubernetes namespace. */
export class NamespaceSelection extends Selection {
  readonly deletion: NamespaceDeletion;
  readonly #hasOnlyDeletions: boolean;

  constructor(deletion: NamespaceDeletion, { prefixes, flags }: SelectionArguments) {
    const { namespace, from, to } = deletion;
    // Prefixes, patterns and --deleted may only have served to find the set in a list. They must not restore an empty namespace.
    const given = keySetOf(prefixes, flags);
    const isWhole = given.has(fromBytes(keyOfNamespace(namespace)));
    const within = isWhole ? keySetOf([], { exclude: flags.exclude }) : given;
    super(keysOfNamespace(namespace, within), { rev: `${from}..${to}` });
    this.deletion = deletion;
    this.#hasOnlyDeletions = flags["kubernetes-namespace"] !== undefined && flags.deleted === true;
  }

  override includes(change: Pick<Change, "stamp" | "after">, limits: TimeLimits): boolean {
    return (!this.#hasOnlyDeletions || isDeletionStep(change.after)) && super.includes(change, limits);
  }
}

/**
 * Separates a leading ID of a change set, or a range of revisions, from the prefixes. If a flag already gives the period, such an
 * argument is a prefix.
 */
export function parseSelectionArguments(
  words: readonly Buffer[],
  flags: SelectionFlagValues,
): SelectionArguments {
  const [first, ...prefixes] = words;
  const text = flags.rev || flags.since || flags.auth ? "" : String(first);
  if (/^\d+\.\.\d*$/.test(text)) return { prefixes, flags: { ...flags, rev: text }, changeSet: undefined };
  const changeSet = parseChangeSetId(text);
  return { prefixes: changeSet === undefined ? words : prefixes, flags, changeSet };
}

/**
 * Returns the selection. Without a prefix, it covers the keys that the user may read.
 * @throws CommandError if the change set does not exist (exit code 3), or can no longer be read (exit code 8).
 */
export async function resolveSelection(
  pastReader: PastReader,
  given: SelectionArguments,
): Promise<Selection> {
  const { prefixes, flags, changeSet } = given;
  const namespace = flags["kubernetes-namespace"];
  if (namespace !== undefined)
    return new NamespaceSelection(await deletionFor(pastReader, namespace, flags), given);
  const keys = await withinPermissions(pastReader.client, keySetOf(prefixes, flags));
  if (changeSet === undefined) return new Selection(keys, flags);

  const revisions = { ...flags, rev: `${changeSet.from}..${changeSet.to}` };
  const isSingle = changeSet.from === changeSet.to;
  const found = await firstChangeOf(pastReader, keys, changeSet);
  // A single revision needs no stamp to be selected, so the command can give its own reason if it finds nothing.
  if (isSingle) return new Selection(keys, revisions, found?.first.stamp);
  if (found === undefined) throw unknownSetError(changeSet);
  const { first, latest } = found;
  const deletion = await deletionStartedBy(pastReader, first, latest);
  return deletion ? new NamespaceSelection(deletion, given) : new Selection(keys, revisions, first.stamp);
}

/** Returns the latest deletion, unless the user has given its revisions because the Namespace objects are encrypted. */
async function deletionFor(
  pastReader: PastReader,
  namespace: string,
  { rev }: SelectionFlagValues,
): Promise<NamespaceDeletion> {
  if (rev === undefined) return latestDeletionOf(pastReader, namespace);
  const selection = new Selection(keysOfNamespace(namespace), { rev });
  const { from, to } = await pastReader.periodOf(selection);
  return { namespace, from, to, stamp: {}, isTerminating: rev.endsWith("..") };
}

/** Returns the deletion of a namespace that begins with a change. It may have continued since its ID was printed. */
async function deletionStartedBy(
  pastReader: PastReader,
  first: Change,
  latest: number,
): Promise<NamespaceDeletion | undefined> {
  const { key, revision: from, after } = first;
  if (!key.startsWith(NAMESPACES_PREFIX) || !isKubernetesWrite(first) || after === undefined)
    return undefined;
  for await (const deletion of deletionsOf(pastReader, key.slice(NAMESPACES_PREFIX.length), {
    from,
    to: latest,
  }))
    if (deletion.from === from) return deletion;
  return undefined;
}

/** Narrows a set that spans all keys to the user's permissions. A prefix that the user may not read stays an error. */
async function withinPermissions(client: MetaStoreClient, keys: KeySet): Promise<KeySet> {
  const [{ key, rangeEnd }] = keys.ranges;
  if (key !== allKeys.key || rangeEnd !== allKeys.rangeEnd) return keys;
  const [first, ...others] = await client.readableRanges();
  return first === undefined ? keys : { ...keys, ranges: [first, ...others] };
}

async function firstChangeOf(
  pastReader: PastReader,
  keys: KeySet,
  changeSet: ChangeSetSpan,
): Promise<{ readonly first: Change; readonly latest: number } | undefined> {
  const isSingle = changeSet.from === changeSet.to;
  const { from, to, latest } = await pastReader.periodOf(
    new Selection(keys, { rev: String(changeSet.from) }),
  );
  if (changeSet.to > latest) return undefined;
  // The first revision of several need not have a key under the given prefixes.
  for (const searched of isSingle
    ? [keys]
    : [keys, await withinPermissions(pastReader.client, keySetOf([]))]) {
    const query = { keys: searched, from, to, keysOnly: true, expectedCount: 1 };
    for await (const { changes, gap } of pastReader.readChanges(query)) {
      const [first] = changes;
      if (first !== undefined) return { first, latest };
      if (gap !== undefined) throw gapError([gap]);
    }
  }
  return undefined;
}

function unknownSetError(changeSet: ChangeSetSpan): CommandError {
  const message = `there is no change set ${changeSetId(changeSet)} among the keys that you may read`;
  return new CommandError("NOT_FOUND", exitCode.notFound, message, '"metastore log" lists the change sets');
}

/** Returns a command line that applies `words` to the same keys as the given arguments, such as `metastore undo 4711 config/`. */
export function commandLineFor({ prefixes, flags }: SelectionArguments, ...words: string[]): string {
  const repeated = (flag: string, values: readonly Buffer[] = []) =>
    values.flatMap((value) => [flag, keyText(value)]);
  const scope = [
    ...prefixes.filter(({ length }) => length > 0).map(keyText),
    ...repeated("--match", flags.match),
    ...repeated("--exclude", flags.exclude),
    ...(flags.deleted ? ["--deleted"] : []),
  ];
  return ["metastore", ...words, ...scope.map(shellWord)].join(" ");
}

/** @throws UsageError if the arguments do not limit the changes to a period, an author or a note. */
export function assertSelective({ flags, changeSet }: SelectionArguments): void {
  if ([changeSet, flags.rev, flags.since, flags.by, flags.note].some((each) => each !== undefined)) return;
  throw new UsageError(
    "the changes to undo are not specified",
    'add a revision, --since, --by or --note, or choose from a list with "metastore undo"',
  );
}
