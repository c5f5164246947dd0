import { readFileSync } from "node:fs";

/** The blocks of commands of a page in docs/, by section; those before the first section have the title "". */
export function readCommandBlocks(name: string): ReadonlyMap<string, readonly string[]> {
  const text = readFileSync(new URL(`../../../../docs/${name}`, import.meta.url), "utf8");
  return new Map(
    text
      .split(/^## /m)
      .map((section): [string, string[]] => [
        section.startsWith("# ") ? "" : section.slice(0, section.indexOf("\n")),
        [...section.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block as string),
      ]),
  );
}

/** The page for operators in trouble; what stands before its first section starts the cluster. */
export const runbook = readCommandBlocks("operations/troubleshooting.md");
