/** The flags that `log` and `undo` share. */

import { Flags } from "@oclif/core";
import { changesFlag } from "../framework/flags.ts";
import { impliedPrefixFlag, patternFlags } from "../framework/input/keys.ts";
import { timeFlag, timeHelp, untilFlag } from "../framework/input/points.ts";

const repeated = { multiple: true, multipleNonGreedy: true } as const;

/** The flags that select changes. A change must pass all of them, and any one value of a repeated flag. */
export const selectionFlags = {
  prefix: impliedPrefixFlag,
  changes: changesFlag,
  since: timeFlag({ description: `Select the changes from this time on. ${timeHelp}`, exclusive: ["rev"] }),
  until: untilFlag({
    description: "Select the changes up to and including this time.",
    exclusive: ["rev"],
  }),
  rev: Flags.string({
    description: "Select revision A, the revisions from A to B inclusive, or with A.. those from A on.",
    helpValue: "<A[..B]>",
  }),
  by: Flags.string({
    ...repeated,
    description:
      "Select the changes of this user, certificate name, address or unverified name. Can be repeated.",
    helpValue: "<author>",
  }),
  note: Flags.string({
    description: "Select the changes whose note contains these whole words.",
    helpValue: "<text>",
  }),
  ...patternFlags,
  auth: Flags.boolean({
    description:
      "Select only changes to users and roles. Their names are user/NAME and role/NAME. Needs the root role.",
    exclusive: ["rev", "follow"],
  }),
  deleted: Flags.boolean({ description: "Select only deletions." }),
};

/** Returns flags that the help lists under the heading "GROUP FLAGS". */
export function inHelpGroup<T extends Record<string, object>>(helpGroup: string, flags: T): T {
  return Object.fromEntries(Object.entries(flags).map(([name, flag]) => [name, { ...flag, helpGroup }])) as T;
}

export const oldEncryptionKeyFlag = Flags.boolean({
  description:
    "Also restore Kubernetes objects whose encryption key later writes do not use. kube-apiserver must still have that key.",
});

/** The sentences of the help that describe how `undo` and `rollback` treat a relative time. */
export const relativeTimeHelp =
  "A time without a date, such as 10m, 14:00 or yesterday, names another period on each run, so it writes only after a question on a terminal. With --yes, the command prints the plan and the same command with revisions, and exits with 2.";

/** The sentences of the help that describe how `undo` and `rollback` treat Kubernetes' objects. */
export const kubernetesHelp =
  "A Kubernetes object is never deleted, and never replaced by one with another UID. Pods, events and leases are never written. The result names each object that was kept as it is, and the exit code is 6 unless a controller makes up for it.";

/** The sentences of the help that describe how `undo` and `rollback` treat leases. */
export const leaseHelp =
  "A key that had a lease gets it back if the lease is alive. A lock whose key is named after its lease, as in etcd's clients, is never written, and a key with a lease is never deleted. If a key is skipped for one of these reasons, the exit code is 6. A released lock with a fixed key can be given back to its last holder.";
