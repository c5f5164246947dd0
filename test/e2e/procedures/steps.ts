/** The table of steps and disturbances, and the loop that draws from it. */

import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { drill } from "./drill.ts";
import * as recoveries from "./recoveries.ts";
import * as routines from "./routines.ts";
import { pick, type Scenario, type Turn } from "./scenario.ts";

type Disturbance =
  | "the command is killed"
  | "the clients are cut off"
  | "the clients lose responses"
  | "the archiver is killed"
  | "the bucket is down"
  | "a member is down";

interface Step {
  readonly weight: number;
  readonly run: (scenario: Scenario, turn: Turn) => Promise<void>;
  readonly disturbances: readonly Disturbance[];
  readonly isPossible?: (scenario: Scenario) => boolean;
  /** "discards" marks a recovery that needs nothing from the running cluster. */
  readonly recovery?: "discards" | "continues";
}

const always = ["the clients lose responses", "the archiver is killed"] as const;
const online = [...always, "the bucket is down"] as const;
const offline = [...always, "the clients are cut off"] as const;
const killed = "the command is killed";
const down = "a member is down";

/** A change of this table changes the steps of every seed. Check that the sample in `tiers.ts` still has its recoveries. */
const steps: Record<string, Step> = {
  "restore a backup": {
    weight: 7,
    run: recoveries.restoreBackup,
    disturbances: [...offline, killed],
    recovery: "discards",
  },
  "restore with etcdutl": {
    weight: 4,
    run: recoveries.restoreWithEtcdutl,
    disturbances: offline,
    recovery: "discards",
  },
  "restore the archive": {
    weight: 7,
    run: recoveries.restoreArchive,
    disturbances: [...offline, killed],
    recovery: "discards",
  },
  "force a recovery": {
    weight: 5,
    run: recoveries.forceRecovery,
    disturbances: online,
    recovery: "continues",
  },
  "force an old directory": {
    weight: 2,
    run: recoveries.forceOldDirectory,
    disturbances: offline,
    recovery: "discards",
  },
  wipe: { weight: 3, run: recoveries.wipe, disturbances: online, recovery: "discards" },
  "save a backup": { weight: 4, run: routines.saveBackup, disturbances: [...online, killed, down, down] },
  "save beside an isolated member": {
    weight: 4,
    run: routines.saveBesideIsolatedMember,
    disturbances: online,
  },
  "change a password": { weight: 2, run: routines.changePassword, disturbances: [...online, down] },
  "renew the certificates": { weight: 2, run: routines.renewCertificates, disturbances: online },
  "replace a member": { weight: 2, run: routines.replaceMember, disturbances: online },
  "grow and shrink": { weight: 1, run: routines.growAndShrink, disturbances: [...online, killed] },
  "compact and undo": { weight: 2, run: routines.compactAndUndo, disturbances: [...offline, down] },
  "keep a plan and an export": {
    weight: 3,
    run: routines.keepPlanAndExport,
    disturbances: [...online, down],
  },
  "use the plans and an export": {
    weight: 6,
    run: routines.usePlansAndExport,
    disturbances: [...online, down],
    isPossible: ({ exports }) => exports.length > 0,
  },
  "mix the endpoints of two clusters": { weight: 4, run: routines.mixEndpoints, disturbances: online },
  "bring back an old directory": {
    weight: 3,
    run: routines.bringBackDirectory,
    disturbances: online,
    isPossible: ({ directories, model }) => directories.some(({ log }) => log !== model.log),
  },
  "run a drill": { weight: 4, run: drill, disturbances: always },
  "advertise a wrong address": { weight: 2, run: routines.advertiseWrongly, disturbances: online },
};

/** Draws a step. One recovery often follows another, as in a bad night. */
function draw(prng: Prng, scenario: Scenario, previous: Step | undefined): string {
  const isBadNight = previous?.recovery !== undefined && prng.below(3) === 0;
  const names = Object.entries(steps)
    .filter(([, step]) => (step.isPossible?.(scenario) ?? true) && (!isBadNight || step.recovery))
    .flatMap(([name, { weight }]) => Array.from({ length: weight }, () => name));
  return pick(prng, names);
}

/**
 * Runs a first backup and `count` random steps, or fewer if `isTimeOver`. Each step has its own generator, so a shorter run of a seed
 * is a prefix of a longer one.
 */
export async function runSteps(
  scenario: Scenario,
  prng: Prng,
  count: number,
  isTimeOver: () => boolean,
): Promise<void> {
  const startMs = performance.now();
  const print = (text: string): void => {
    console.log(`${String(Math.round((performance.now() - startMs) / 1_000)).padStart(5)} s  ${text}`);
    scenario.site.note(`--- ${text}`);
  };
  await scenario.start();
  await scenario.check();
  let name = "save a backup";
  for (let number = 0; number <= count && !isTimeOver(); number++) {
    const step = steps[name]!;
    const own = createPrng(prng.below(2 ** 32));
    const next = draw(prng, scenario, step);
    const disturbance = own.below(4) === 0 ? "undisturbed" : pick(own, step.disturbances);
    print(`${number}. ${name}; ${disturbance}`);
    const isDiscardedNext = steps[next]!.recovery === "discards";
    const turn = { prng: own, disturbance, isDiscardedNext, say: (text: string) => print(`     ${text}`) };
    if (step.isPossible?.(scenario) === false) turn.say("the previous step has made it impossible");
    else await disturbed(scenario, turn, () => step.run(scenario, turn));
    await scenario.check(turn.say);
    name = next;
  }
}

/** Runs `work` under the disturbance of the turn. The next check ends those that last. */
async function disturbed(
  scenario: Scenario,
  { prng, disturbance }: Turn,
  work: () => Promise<void>,
): Promise<void> {
  const { site, applications, archive } = scenario;
  if (disturbance === "the archiver is killed") await archive.interrupt(prng);
  if (disturbance === "the bucket is down") archive.setReachable(false);
  if (disturbance === "the clients are cut off") applications.disconnect(true);
  if (disturbance === down) {
    const host = pick(prng, site.hosts);
    await host.kill();
    await applications.writeOnce();
    await work();
    await routines.diagnose(scenario, host);
    return await host.restart();
  }
  const timer =
    disturbance === "the clients lose responses"
      ? setInterval(() => applications.dropResponses(), 2_500)
      : undefined;
  await work().finally(() => clearInterval(timer));
}
