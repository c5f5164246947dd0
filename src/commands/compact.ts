/** Implements `metastore compact`, which discards the key history before a revision. */

import { Args, Flags } from "@oclif/core";
import {
  CommandError,
  ConnectedCommand,
  exitCode,
  keyFlag,
  type Output,
  parseWholeNumber,
  toLine,
} from "../cli/framework/index.ts";
import { keyText, quotedKey } from "../cli/framework/output/escape.ts";
import { type Confirmation, confirm, optionalYesFlag, shouldAsk } from "../cli/framework/terminal/confirm.ts";
import type { MetaStoreClient, MetaStoreError } from "../client/index.ts";
import { fromBytes, toBytes } from "../lib/bytes.ts";
import { UsageError } from "../lib/errors.ts";
import { commandText } from "../lib/text/command-text.ts";
import { countText } from "../lib/text/format.ts";

/** Default timeout of --forget, for which every member writes its whole store again. */
const FORGET_TIMEOUT_MS = 3_600_000;
/** Maximum number of keys that are named. */
const NAMED_KEYS_MAX = 20;

export default class Compact extends ConnectedCommand {
  static override summary = "Discard the key history before a revision.";
  static override description =
    `Frees the space that old versions take in the store. Current values are not affected. Afterwards, watches and etcd clients' reads at older revisions fail, so the command asks first on a terminal.

MetaStore moves the old versions to its change log, where log, history and undo still find them. To erase them, for example after a secret has leaked, add --forget. With --match, that erases only the old values of some keys, and everything else can still be undone. Backups, the archive and saved plans keep their copies, and the command lists your plans on this host. A compaction of etcd, or of a cluster without a change log, always erases them.`;
  static override hiddenAliases = ["compaction"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> 1200",
    "<%= config.bin %> <%= command.id %> now --physical",
    "<%= config.bin %> <%= command.id %> now --forget",
    "<%= config.bin %> <%= command.id %> now --forget --match app/password",
  ];
  static override args = {
    revision: Args.string({
      required: true,
      ignoreStdin: true,
      description: 'Oldest revision to keep, or "now" for the current revision.',
    }),
  };
  static override flags = {
    physical: Flags.boolean({
      description: "Wait until the contacted member has removed the old revisions from its storage.",
    }),
    forget: Flags.boolean({
      description:
        "Also erase the changes up to REVISION from the disk of every member, and delete the folder member.removed that a rejoin has left. The changes can then no longer be listed or undone, for any prefix, unless you add --match. Waits for every running member, by default for up to an hour.",
      exclusive: ["physical"],
    }),
    match: keyFlag({
      multiple: true,
      multipleNonGreedy: true,
      description:
        "With --forget, erase only the old values of the keys that match this pattern, in which * stands for any text and \\x2a for a star. Their current values stay, and so does who changed them and when. Can be repeated.",
      helpValue: "<pattern>",
    }),
    yes: optionalYesFlag,
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Compact);
    const out = this.outputFor(flags);
    const given = args.revision === "now" ? undefined : parseWholeNumber(args.revision, "REVISION");
    const { match } = flags;
    if (match !== undefined && !flags.forget)
      throw new UsageError("--match needs --forget", "add --forget to erase the old values of those keys");
    if (match?.some(({ length }) => length === 0))
      throw new UsageError("the pattern of --match is empty", "name a key, or use * for any text");
    const connected = await this.connect(flags);
    const { client, isTimeoutSet } = connected;
    // The header of any read contains the current revision.
    const revision = given ?? (await client.kv.range("now", { countOnly: true })).header.revision;
    const keys = match && (await findKeys(client, match, revision, out));
    if (shouldAsk(connected, flags.yes))
      await confirm({ ...questionOf(revision, flags.forget, keys), yes: false });
    const header = await client.kv
      .compact(revision, {
        physical: flags.physical,
        forget: flags.forget,
        ...(match && { match }),
        timeoutMs: flags.forget && !isTimeoutSet ? FORGET_TIMEOUT_MS : undefined,
      })
      .catch((error: MetaStoreError) => {
        if (flags.forget && error.code === "UNIMPLEMENTED") throw etcdError();
        // Earlier releases reject a field that they do not know.
        if (match && error.message.includes("has the unknown field"))
          throw new CommandError(
            "UNIMPLEMENTED",
            exitCode.runtime,
            "cannot use --match: the server runs an earlier release; nothing was erased",
            "upgrade every member, and repeat the command",
          );
        // The leader may have compacted by itself, as it does after a large deletion. That is what "now" asks for.
        if (given !== undefined || error.etcdCode !== "compacted") throw error;
      });
    const unreachableMembers = header?.unreachableMembers;
    const savedPlans = flags.forget ? await findSavedPlans() : undefined;
    if (out.isJson) {
      const result = {
        revision: header?.revision ?? revision,
        compacted: revision,
        ...(keys && { matchedKeys: keys.length }),
        ...(savedPlans && { notErased: ["backups", "archive", "savedPlans"], savedPlans }),
      };
      return await out.json({ ...result, ...(unreachableMembers && { unreachableMembers }) });
    }
    const what = keys === undefined ? "" : ` the old values of ${countText(keys.length, "key")}`;
    await out.line(`compacted${flags.forget ? ` and forgot${what} up to` : ""} revision ${revision}`);
    if (keys !== undefined)
      out.notice("Current values stay. If one is the secret, replace it and repeat this command.");
    for (const name of unreachableMembers ?? [])
      await out.line(
        `member ${toLine(Buffer.from(name))} is down or unreachable; it keeps the old values until it returns, and then erases them`,
      );
    if (savedPlans !== undefined) printOtherCopies(out, savedPlans);
  }
}

async function findSavedPlans(): Promise<string[]> {
  const { planPaths } = await import("../cli/plans/index.ts");
  return planPaths();
}

function printOtherCopies(out: Output, savedPlans: readonly string[]): void {
  out.notice("Not erased: the copies in backups, in the archive, and in saved plans on any host.");
  if (savedPlans.length === 0) return;
  out.notice(
    "These saved plans on this host may have the old values. Delete those that you will not resume:",
  );
  for (const path of savedPlans) out.notice(`  ${path}`);
}

async function findKeys(
  client: MetaStoreClient,
  patterns: readonly Buffer[],
  revision: number,
  out: Output,
): Promise<Buffer[]> {
  const { findMatchingKeys, PastStore } = await import("../cli/past/index.ts");
  // Only MetaStore erases values, and a recorder has the changes of etcd.
  const store = await PastStore.open({ client });
  const match = patterns.map((pattern) => fromBytes(pattern));
  if (!(await store.now(match[0]!)).timelineId) throw etcdError();
  const { keys, unmatched } = await findMatchingKeys(store, match, revision);
  if (unmatched !== undefined)
    out.notice(
      `No known key matches ${quotedKey(toBytes(unmatched))}. Check the pattern, unless its key was deleted before the history begins.`,
    );
  return keys.map((key) => toBytes(key));
}

function questionOf(
  revision: number,
  forgets: boolean,
  keys: readonly Buffer[] | undefined,
): Omit<Confirmation, "yes"> {
  if (keys !== undefined)
    return {
      action: `erase the old values of ${countText(keys.length, "key")} up to revision ${revision}`,
      details: [
        ...keys.slice(0, NAMED_KEYS_MAX).map((key) => `  ${keyText(key)}`),
        ...(keys.length > NAMED_KEYS_MAX ? [`  and ${keys.length - NAMED_KEYS_MAX} more`] : []),
        "Current values stay, so replace a leaked one first. No undo can restore an erased value.",
      ],
    };
  const [verb, detail] = forgets
    ? ["erase", "The erased changes can no longer be undone, for any prefix."]
    : ["discard", "Undo can then reach those changes only through a change log."];
  return { action: `${verb} the history before revision ${revision}`, details: [detail] };
}

function etcdError(): CommandError {
  return new CommandError(
    "UNIMPLEMENTED",
    exitCode.runtime,
    "cannot use --forget: the server has no change log, because it is etcd; nothing was erased",
    `compact without --forget; if "${commandText("record")}" runs, also stop it and delete its directory, which has the old values`,
  );
}
