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

/** An entry as a person reads it. */
export interface ShownSet {
  readonly id: string;
  /** The phrase with its verbs and counts, such as "created 1 key and deleted 20". */
  readonly effect: string;
  /** All of its text, which also has the author and some keys. */
  readonly text: string;
}

export interface Listing {
  readonly sets: readonly ShownSet[];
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
const skips = ["conflict", "leased"];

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
    const words = ["log", ...wordsOf(filter), "--limit=0"];
    const { busy = [] } = await this.#site.read<{ busy?: { key: string }[] }>(words);
    const rows = (await this.#site.operate(words)).stdout.split("\n").filter(Boolean);
    return {
      sets: rows.map((row) => {
        const [id = "", ...fields] = row.split("\t");
        return { id, effect: fields.at(-1)!, text: fields.join(" ") };
      }),
      busyKeys: keysOf(busy),
    };
  }

  undo(id: string, overwrites: boolean): Promise<Report> {
    return this.run(["undo", id], overwrites);
  }

  async run(command: readonly string[], overwrites: boolean): Promise<Report> {
    const site = this.#site;
    const words = overwrites ? [...command, "--overwrite"] : command;
    const plan = await site.operate([...words, "--dry-run"]);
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
      planText: plan.stdout + plan.stderr,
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
      const lines = plan.steps.map((step) =>
        [step.action, step.key, step.before, step.after, ...step.laterAuthors].join(" "),
      );
      const planText = [...lines, ...plan.caveats].join("\n");
      site.log.push(planText, `complete: ${isComplete}`);
      return { ...summaryOf(plan.steps), kept, isComplete, undoId, planText };
    },
  };
}

function summaryOf(steps: readonly Step[]): Pick<Report, "kept" | "warnings"> {
  const discarding = steps.filter(
    ({ action, laterAuthors }) => !skips.includes(action) && laterAuthors?.length,
  );
  return {
    kept: keysOf(steps.filter(({ action, keptAuthors }) => skips.includes(action) || keptAuthors?.length)),
    warnings: new Map(discarding.map(({ key, laterAuthors }) => [key, laterAuthors!])),
  };
}

export const verbs = ["created", "changed", "deleted"] as const;
export type Verb = (typeof verbs)[number];

/** Returns how many changes an entry shows with a verb, as in "deleted 2 keys", "(2 deleted)", "changed 1 key 2 times" or "deleted KEY". */
export function countIn({ effect }: ShownSet, verb: Verb): number {
  const pattern = new RegExp(
    `[( ](\\d+) ${verb}\\b|\\b${verb} (?:(?:\\d+ )?keys? (?=\\d+ time))?(\\d+)?`,
    "gi",
  );
  return [...effect.matchAll(pattern)].reduce(
    (sum, [, before, after]) => sum + Number(before ?? after ?? 1),
    0,
  );
}

export function wordsOf({ prefix, ...flags }: Filter): string[] {
  return [...(prefix ? [prefix] : []), ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
}
