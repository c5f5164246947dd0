/** Implements `metastore revert`, which undoes some revisions and keeps later changes. */

import { Args } from "@oclif/core";
import { parseRevision } from "../cli/history/points.ts";
import {
  CommandError,
  ExplainedError,
  exitCode,
  impliedPrefixFlag,
  prefixArg,
  quotedKey,
} from "../cli/index.ts";
import { PlanCommand, planFlags, planHelp, planRevert } from "../cli/plan/index.ts";
import { withProgress } from "../cli/terminal/progress.ts";
import type { MetaStoreClient, MetaStoreError } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";

export default class Revert extends PlanCommand {
  static override summary = "Undo a revision or a range of revisions, and keep later changes.";
  static override description =
    `Gives each key that the revisions changed the state that it had before them. A key that was changed again later keeps that change, and is reported as a conflict. The command shows its plan and asks first. It writes new revisions, so it can be undone too. Use log to find the revision.

${planHelp}`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> 4711 -m OPS-112",
    "<%= config.bin %> <%= command.id %> 4711..4720 config/ --dry-run",
  ];
  static override args = {
    revisions: Args.string({
      required: true,
      ignoreStdin: true,
      description: "A revision, or a range A..B that includes both ends.",
    }),
    prefix: prefixArg,
  };
  static override flags = { prefix: impliedPrefixFlag, ...planFlags };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Revert);
    const out = this.outputFor(flags);
    const { from, to } = parseRevisions(args.revisions);
    const span = from === to ? `${from}` : `${from}..${to}`;
    const name = `${from === to ? "revision" : "revisions"} ${span}`;
    const connected = await this.connect(flags);
    const { client, library } = connected;
    const prefix = args.prefix?.length ? args.prefix : undefined;
    const options = { target: library.prefix(prefix ?? ""), from, to, spool: this.spool };
    const plan = await withProgress(out, "reading", (progress) =>
      planRevert(client, { ...options, onProgress: (count) => progress.advance(count) }),
    ).catch(async (error: MetaStoreError) => {
      if (error.etcdCode === "compacted") throw await compactedError(client, error, name);
      if (error.code !== "PERMISSION_DENIED" || prefix !== undefined) throw error;
      throw new ExplainedError(error, {
        why: "without PREFIX, revert needs permission to read all keys",
        hint: `add a prefix that you may read and write: metastore revert ${span} PREFIX`,
      });
    });
    if (plan === undefined) {
      const message = `${name} changed no key${prefix ? ` with the prefix ${quotedKey(prefix)}` : ""}`;
      throw new CommandError(
        "NOT_FOUND",
        exitCode.notFound,
        message,
        'find the revision with "metastore log"',
      );
    }
    if (plan.length === 0 && !out.isJson)
      out.notice(`Nothing to revert: the keys are already as they were before ${name}.`);
    await this.carryOut(plan, flags, {
      connected,
      out,
      command: "revert",
      note: flags.message ?? `revert ${span}`,
      fields: { fromRevision: from, toRevision: to },
      conflicts: {
        cause: `changed after ${name}`,
        hint: `the later changes were kept; see them with "metastore history KEY", and undo them too by reverting a range, "metastore revert ${from}..REV${prefix ? " PREFIX" : ""}", or with "metastore rollback KEY --rev ${from - 1}"`,
      },
    });
  }
}

function parseRevisions(text: string): { from: number; to: number } {
  const [, first, last = first] = /^(\d+)(?:\.\.(\d+))?$/.exec(text) ?? [];
  if (first === undefined || Number(first) > Number(last)) {
    throw new UsageError(
      `${JSON.stringify(text)} is neither a revision nor a range of revisions`,
      "use a revision such as 4711, or a range such as 4711..4720 that starts with the older revision",
    );
  }
  return { from: parseRevision(first, "the revision"), to: parseRevision(last!, "the revision") };
}

async function compactedError(client: MetaStoreClient, error: MetaStoreError, name: string): Promise<Error> {
  // With etcd, a user who may read only some keys cannot look up the oldest revision.
  const oldest = await client.oldest().catch(() => undefined);
  return new ExplainedError(error, {
    message: `cannot revert ${name}, because the earlier values have been compacted`,
    ...(oldest && { why: `the oldest revision that can be reverted is ${oldest.revision + 1}` }),
    hint: 'read the keys from a backup with "metastore export --snapshot FILE", and import them; --ignore-existing keeps the newer values. "metastore archive restore --output FILE" makes a backup from an archive',
  });
}
