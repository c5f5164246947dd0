/** Implements `metastore compact`, which discards the key history before a revision. */

import { Args, Flags } from "@oclif/core";
import type { MetaStoreError } from "../client/index.ts";
import { commandText } from "../lib/text/command-text.ts";
import { CommandError, ConnectedCommand, exitCode, parseWholeNumber, toLine } from "../tools/cli/index.ts";
import { confirm, optionalYesFlag, shouldAsk } from "../tools/cli/terminal/confirm.ts";

/** Default timeout of --forget, for which every member writes its whole store again. */
const FORGET_TIMEOUT_MS = 3_600_000;

export default class Compact extends ConnectedCommand {
  static override summary = "Discard the key history before a revision.";
  static override description =
    `Frees the space that old versions take in the store. Current values are not affected. Afterwards, watches and etcd clients' reads at older revisions fail, so the command asks first on a terminal.

MetaStore moves the old versions to its change log, where log, history and undo still find them. To erase them, for example after a secret has leaked, add --forget. A compaction of etcd, or of a cluster without a change log, always erases them.`;
  static override hiddenAliases = ["compaction"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> 1200",
    "<%= config.bin %> <%= command.id %> now --physical",
    "<%= config.bin %> <%= command.id %> now --forget",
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
        "Also erase the changes up to REVISION from the disk of every member, and delete the folder member.removed that a rejoin has left. The changes can then no longer be listed or undone, for any prefix. Waits for every running member, by default for up to an hour.",
      exclusive: ["physical"],
    }),
    yes: optionalYesFlag,
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Compact);
    const out = this.outputFor(flags);
    const given = args.revision === "now" ? undefined : parseWholeNumber(args.revision, "REVISION");
    const connected = await this.connect(flags);
    const { client, isTimeoutSet } = connected;
    // The header of any read contains the current revision.
    const revision = given ?? (await client.kv.range("now", { countOnly: true })).header.revision;
    if (shouldAsk(connected, flags.yes)) {
      const [action, detail] = flags.forget
        ? [
            `erase the history before revision ${revision}`,
            "The erased changes can no longer be undone, for any prefix.",
          ]
        : [
            `discard the history before revision ${revision}`,
            "Undo can then reach those changes only through a change log.",
          ];
      await confirm({ action, details: [detail], yes: false });
    }
    const header = await client.kv
      .compact(revision, {
        physical: flags.physical,
        forget: flags.forget,
        timeoutMs: flags.forget && !isTimeoutSet ? FORGET_TIMEOUT_MS : undefined,
      })
      .catch((error: MetaStoreError) => {
        if (flags.forget && error.code === "UNIMPLEMENTED")
          throw new CommandError(
            "UNIMPLEMENTED",
            exitCode.runtime,
            "cannot use --forget: the server has no change log, because it is etcd; nothing was erased",
            `compact without --forget; if "${commandText("record")}" runs, also stop it and delete its directory, which has the old values`,
          );
        // The leader may have compacted by itself, as it does after a large deletion. That is what "now" asks for.
        if (given !== undefined || error.etcdCode !== "compacted") throw error;
      });
    const unreachableMembers = header?.unreachableMembers;
    if (out.isJson) {
      const result = { revision: header?.revision ?? revision, compacted: revision };
      return await out.json({ ...result, ...(unreachableMembers && { unreachableMembers }) });
    }
    await out.line(`${flags.forget ? "compacted and forgot up to" : "compacted"} revision ${revision}`);
    for (const name of unreachableMembers ?? [])
      await out.line(
        `member ${toLine(Buffer.from(name))} is down or unreachable; it keeps the old values until it returns, and then erases them`,
      );
  }
}
