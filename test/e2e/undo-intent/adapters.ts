/** Lists and undoes through the CLI and the Node client, and reports what they have shown. */

import assert from "node:assert/strict";
import type { Report } from "./judge.ts";
import { keysOf } from "./ledger.ts";
import { OPERATOR, type Site } from "./site.ts";

export interface Filter {
  readonly prefix?: string;
  readonly by?: string;
  readonly note?: string;
  readonly since?: string;
  readonly until?: string;
}

export interface Listing {
  readonly sets: readonly { readonly id: string; readonly changeCount?: number }[];
  readonly busyKeys: readonly string[];
}

export interface Adapter {
  readonly name: string;
  undo(id: string, overwrites: boolean): Promise<Report>;
}

interface Step {
  readonly key: string;
  readonly action: string;
  readonly laterAuthors?: readonly string[] | undefined;
  /** Present if the key goes back only to a change that these authors made between the chosen ones. */
  readonly keptAuthors?: readonly string[] | undefined;
}

const KEPT_EXIT_CODE = 6;

export class Cli implements Adapter {
  readonly name: string;
  readonly #site: Site;
  readonly #isProcess: boolean;

  constructor(site: Site, { isProcess }: { isProcess: boolean }) {
    this.name = isProcess ? "CLI" : "CLI in a batch";
    this.#site = site;
    this.#isProcess = isProcess;
  }

  async list(filter: Filter): Promise<Listing> {
    const { sets, busy = [] } = await this.#site.read<{
      sets: { id: string; counts: Record<string, number> }[];
      busy?: { key: string }[];
    }>(["log", ...wordsOf(filter), "--limit=0"]);
    return {
      sets: sets.map(({ id, counts }) => ({
        id,
        changeCount: Object.values(counts).reduce((sum, count) => sum + count),
      })),
      busyKeys: keysOf(busy),
    };
  }

  undo(id: string, overwrites: boolean): Promise<Report> {
    return this.run(["undo", id], overwrites);
  }

  async run(command: readonly string[], overwrites: boolean): Promise<Report> {
    const site = this.#site;
    const words = overwrites ? [...command, "--overwrite"] : command;
    const plan = overwrites ? await site.operate([...words, "--dry-run"]) : undefined;
    await site.ledger.claim(() => undefined);
    const { exitCode, stdout, stderr } = await site.operate([...words, "--yes", "--json"], {
      isProcess: this.#isProcess,
    });
    assert.ok([0, KEPT_EXIT_CODE].includes(exitCode), `${words.join(" ")} exits with ${exitCode}: ${stderr}`);
    const { changes, undoId }: { changes: Step[]; undoId?: string | null } = JSON.parse(stdout);
    return {
      ...summaryOf(changes),
      isComplete: exitCode === 0,
      undoId: undoId ?? undefined,
      ...(plan && { planText: plan.stdout + plan.stderr }),
    };
  }
}

export function clientAdapter(site: Site): Adapter {
  return {
    name: "client",
    async undo(id, overwrite) {
      site.log.push(`client: undo ${id}, overwrite: ${overwrite}`);
      const plan = await site.clientOf(OPERATOR).previewUndo(id, { overwrite });
      await site.ledger.claim(() => undefined);
      const { isComplete, undoId, steps } = await plan.apply();
      const { kept } = summaryOf(steps.map((step) => ({ ...step, action: step.outcome })));
      return { ...summaryOf(plan.steps), kept, isComplete, undoId };
    },
  };
}

function summaryOf(steps: readonly Step[]): Pick<Report, "kept" | "warnings"> {
  const discarding = steps.filter(
    ({ action, laterAuthors }) => action !== "conflict" && laterAuthors?.length,
  );
  return {
    kept: keysOf(steps.filter(({ action, keptAuthors }) => action === "conflict" || keptAuthors?.length)),
    warnings: new Map(discarding.map(({ key, laterAuthors }) => [key, laterAuthors!])),
  };
}

export function wordsOf({ prefix, ...flags }: Filter): string[] {
  return [...(prefix ? [prefix] : []), ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
}
