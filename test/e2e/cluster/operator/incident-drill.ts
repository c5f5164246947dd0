import { mkdirSync } from "node:fs";
import { converge } from "../checks/convergence.ts";
import { Admin, Hosts, runbook } from "../harness/index.ts";
import type { ScenarioResult } from "../scenarios/scenario.ts";
import { incidents } from "./incidents.ts";
import { Writers } from "./writers.ts";

export interface DrillOptions {
  readonly folder: string;
  readonly storage: string;
  /** Prints a progress message. */
  readonly log: (text: string) => void;
}

const CLIENTS = 8;
/** Every client address that a member uses at some point of the drill. */
const addresses = [1, 2, 3, 4].map((host) => `10.0.0.${host}:2379`);

/**
 * Runs all incidents on one three-member cluster while eight clients write. Checks that no acknowledged write
 * is missing after each incident, and on each member at the end.
 */
export async function runIncidentDrill({ folder, storage, log }: DrillOptions): Promise<ScenarioResult> {
  mkdirSync(folder, { recursive: true });
  const hosts = await Hosts.prepare(folder, storage);
  const endpoints = hosts.localize(addresses.join(","));
  const writers = Writers.start(CLIENTS, endpoints);
  try {
    await hosts.runBlock(`export METASTORE_ENDPOINTS=${addresses}\n${runbook.get("Example cluster")?.[0]}`);
    for (const { title, run } of incidents) {
      log(title);
      await writers.waitForProgress();
      await run({ hosts, writers, log });
      await writers.waitForProgress();
      const lost = await writers.findLostWrites();
      if (lost.length > 0) return { violations: lost.map((text) => `${title}: ${text}`), stats: {} };
    }
    await writers.stop();
    return await checkFinalState(endpoints.split(",").slice(0, 3), writers);
  } finally {
    await writers.stop();
    await hosts.close();
  }
}

async function checkFinalState(endpoints: readonly string[], writers: Writers): Promise<ScenarioResult> {
  const members = endpoints.map((endpoint, i) => ({ name: `n${i + 1}`, admin: new Admin(endpoint) }));
  try {
    const violations: string[] = [];
    const converged = await converge({ members }, 30_000).catch((error: Error) => {
      violations.push(error.message);
    });
    for (const { name, admin } of members) {
      const lost = await writers.findLostWrites(admin.client);
      violations.push(...lost.map((text) => `${name}: ${text}`));
    }
    const { counts, errors, nonRetryableErrors } = writers.recorder;
    const errorTexts = [...new Set(nonRetryableErrors)].map(
      (text) => `a write failed with a non-retryable error: ${text}`,
    );
    return {
      violations: [...violations, ...errorTexts],
      stats: {
        "acknowledged writes": counts.get("put")?.ok ?? 0,
        "writes verified on each member": writers.acknowledged.size,
        "failed calls": [...errors.values()].reduce((sum, count) => sum + count, 0),
        "revision at which the hashes matched": converged?.revision ?? "none",
      },
    };
  } finally {
    for (const { admin } of members) admin.close();
  }
}
