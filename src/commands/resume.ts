/** Implements `metastore resume`, which finishes the saved plan of an interrupted command. */

import { Args, Flags } from "@oclif/core";
import { CommandError, changesFlag, exitCode, type Output } from "../cli/framework/index.ts";
import { ListPrinter } from "../cli/framework/output/list-printer.ts";
import { PastStore } from "../cli/past/index.ts";
import {
  controllerFlags,
  listPlans,
  namespaceOf,
  PlanCommand,
  PlanFile,
  readBase,
} from "../cli/plans/index.ts";
import type { Namespace } from "../client/index.ts";
import { toBytes } from "../lib/bytes.ts";
import { describeDiscontinuity, type Journal } from "../plan/index.ts";

export default class Resume extends PlanCommand {
  static override summary = "Finish an interrupted import, undo or rollback.";
  static override description =
    `These commands save their plan, with its values, before the first write. Resuming writes the remaining keys, even if the history has been compacted since, and skips those that another client has changed. The report covers the whole plan. Without FILE, the command lists the saved plans.

Plans are saved in $XDG_STATE_HOME/metastore/plans, by default under ~/.local/state, where only you can read them. A plan is deleted when it is complete. To abandon one, delete its file.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> ~/.local/state/metastore/plans/metastore-undo-3fa9c2d41b07.plan",
  ];
  static override args = {
    file: Args.string({ ignoreStdin: true, description: "The file of the plan." }),
  };
  static override flags = {
    // The plan has been confirmed, but a script passes this to every command that writes one.
    yes: Flags.boolean({ char: "y", hidden: true }),
    force: Flags.boolean({
      description:
        "Also write the keys whose outcome or deletion a compaction has made unknown, and resume a plan that seems to be in use.",
    }),
    changes: changesFlag,
    ...controllerFlags,
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Resume);
    const out = this.outputFor(flags);
    if (args.file === undefined) return printPlans(out);
    const connected = await this.connect(flags);
    const { header, journal, caveats, ownerPid, open } = await PlanFile.load(args.file, this.spillFile);
    if (ownerPid !== undefined && !flags.force) {
      throw new CommandError(
        "CONDITION_FAILED",
        exitCode.conditionFailed,
        `process ${ownerPid} is still writing this plan`,
        "wait for it or stop it; if that process is another program, add --force",
      );
    }
    const { command, note, operation, namespace, overwriteCommand } = header;
    if (namespace !== namespaceOf(connected))
      throw otherClusterError(`it was made in the namespace ${JSON.stringify(namespace)}`);
    await assertSameCluster(connected.client, journal);
    const store = await PastStore.open(connected);
    const file = open();
    const storeWith = (cancel: AbortSignal) => store.withSignal(cancel);
    const run = { connected, out, command, note, operation, caveats, overwriteCommand, storeWith };
    await this.clearControllers(journal.plan, flags, run);
    await this.write(journal, file, run, { isStale: true, repeatsUnknown: flags.force });
  }
}

async function printPlans(out: Output): Promise<void> {
  let hasOthers = false;
  const plans = await listPlans(({ message }) => {
    hasOthers = true;
    out.notice(`warning: ${message}`);
  });
  const list = new ListPrinter(out, "plans");
  for (const { path, time, command, note, clusterId } of plans)
    await list.add({ path, time, command, note, clusterId }, `${path}\t${time}\t${note}`);
  await list.end({ count: plans.length });
  if (plans.length === 0 && !hasOthers && !out.isJson) out.notice("There is no unfinished plan.");
}

/** @throws CommandError (exit code 6) if the cluster is not the one of the plan, or has another timeline. */
export async function assertSameCluster(store: Namespace, { plan, reached }: Journal): Promise<void> {
  const [first] = plan;
  const change = first && describeDiscontinuity(reached, await readBase(store, toBytes(first.key)));
  if (change !== undefined) throw otherClusterError(`the cluster ${change}`);
}

function otherClusterError(reason: string): CommandError {
  return new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `cannot resume the plan: ${reason}`,
    "select the original cluster with --context or --endpoints; if it was restored, recovered or created again, delete the plan's file and run the original command again",
  );
}
