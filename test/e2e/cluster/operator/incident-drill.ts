import { mkdirSync } from "node:fs";
import { converge } from "../checks/convergence.ts";
import { Admin, Hosts, runbook } from "../harness/index.ts";
import type { ScenarioResult } from "../scenarios/scenario.ts";
import { incidents } from "./incidents.ts";
import { Writers } from "./writers.ts";

export interface DrillOptions {
  readonly folder: string;
  readonly storage: string;
  /** Progress, for people. */
  readonly log: (text: string) => void;
}

const CLIENTS = 8;
/** Where members serve clients, by and by. */
const addresses = [1, 2, 3, 4].map((host) => `10.0.0.${host}:2379`);

/**
 * One cluster of three goes through all that docs/operations/troubleshooting.md is about while eight clients write. After each
 * trouble, and on each member at the end, all is there that was acknowledged.
 */
export async function runIncidentDrill({ folder, storage, log }: DrillOptions): Promise<ScenarioResult> {
  mkdirSync(folder, { recursive: true });
  const hosts = await Hosts.prepare(folder, storage);
  const endpoints = hosts.onThisHost(addresses.join(","));
  const writers = Writers.start(CLIENTS, endpoints);
  try {
    await hosts.runBlock(`export METASTORE_ENDPOINTS=${addresses}\n${runbook.get("")?.[0]}`);
    for (const { title, run } of incidents) {
      log(title);
      await writers.waitForProgress();
      await run({ hosts, writers, log });
      await writers.waitForProgress();
      const lost = await writers.findLostWrites();
      if (lost.length > 0) return { violations: lost.map((text) => `${title}: ${text}`), figures: {} };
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
    const { counts, errors, finalErrors } = writers.recorder;
    const errorTexts = [...new Set(finalErrors)].map((text) => `no retry helps against ${text}`);
    return {
      violations: [...violations, ...errorTexts],
      figures: {
        "acknowledged writes": counts.get("put")?.ok ?? 0,
        "held against the members": writers.acknowledged.size,
        "calls that failed": [...errors.values()].reduce((sum, count) => sum + count, 0),
        "revision of equal hashes": converged?.revision ?? "none",
      },
    };
  } finally {
    for (const { admin } of members) admin.close();
  }
}
