/** The checks that were relaxed after they had failed, by suite. The reports of the tiers and of the gate show them with the results. */
import type { suites } from "./suites.ts";

const relaxedChecks: Readonly<Record<string, string>> = {
  disk: "A sync of RocksDB's `MANIFEST` also makes its name durable, as it does [on ext4, XFS and Btrfs](../../test/e2e/disk/README.md#rocksdbs-manifest).",
  undo:
    "It accepts unknown keys if an interrupted command stops waiting while the test still holds their transaction. It does not check how long the command waited. " +
    "On etcd, it accepts that `resume` writes nothing and asks for `--force` after a compaction, if another client has created one of its keys as planned.",
  "undo-model":
    "It accepts a conflict if later changes have reversed the chosen entry, or if a lease has expired after another client's write (7d570180). " +
    "Undo keeps the key and names that client. That also applies between two chosen changes. If that expiry has left the key as it was before the mistake, it accepts `unchanged` too. " +
    "It also accepts exit code 6 if the result names a change in the second of `--since` (548c6ba9). " +
    "A key may be skipped if its wanted lease ends during the command. If two readings of a key's history give the same write, the plan may name the authors of either.",
  "undo-intent":
    "It accepts a conflict between two overlapping sets, because no order of their undos restores the key (e11e0912). " +
    "It accepts an incomplete undo if a second author has used the operation's ID, because that author's writes were not chosen (2533d134). " +
    "It no longer edits the heartbeat that must not join two pieces of work, because the writes that follow an edit are not yet routine, and can join them.",
  "record-model":
    "Any rewritten key may be thinned, because the ordinary writers' keys are busy too (8353e072). A full disk may remove an old timeline (4a4542dd).",
  robustness:
    "If the only member sleeps, clients wait 5 s instead of 200 ms, because etcd's checker [could not decide](../../test/compatibility/robustness/README.md#when-a-run-fails) " +
    "a history with over 70 unknown outcomes. Requests therefore time out during a sleep only with three members.",
  "client-memory":
    "During one of its attacks, a flood of valid transactions from the client's own host without authentication, the client's request of 1 MB may fail with " +
    "`too many requests`, [as designed](../../src/server/api/memory/DESIGN.md#trade-offs). That happened in 4 of 5 runs, also at 9d82b7d8, which had passed. " +
    "That request now ends each round, because the member then also closes its connection.",
  "undo-kubernetes": "Its periods start at a whole second, because commit times have steps of a second.",
  differential:
    "MetaStore's trailer `metastore-outcome` is an intended difference from grpc-js after the messages of a stream too, and not only in a response without messages.",
} satisfies Partial<Record<keyof typeof suites, string>>;

const suiteOf = (line: string) => line.split(" ")[0]!;

export const isRelaxed = (line: string): boolean => Object.hasOwn(relaxedChecks, suiteOf(line));

/** Returns the Markdown lines that explain the relaxed checks among some steps. */
export function relaxationLines(lines: readonly string[]): string[] {
  const suiteNames = new Set(lines.filter(isRelaxed).map(suiteOf));
  const items = [...suiteNames].map((suite) => `- \`${suite}\`: ${relaxedChecks[suite]}`);
  return items.length === 0 ? [] : ["", "These checks were relaxed after they had failed:", "", ...items];
}
