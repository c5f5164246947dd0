/** Extracts the commands from the documentation, so that tests can run them exactly as a reader would. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../../support/harness/programs.ts";

/**
 * Returns the `sh` code blocks of a Markdown file, grouped by the `##` or `###` heading above them. Blocks before the first
 * heading have the key "". A `js` block that starts with `// NAME.mjs` becomes a command that writes that file.
 *
 * @param path - Path of the file, relative to the repository root.
 */
export function readCommandBlocks(path: string): ReadonlyMap<string, readonly string[]> {
  const text = readFileSync(join(repositoryRoot, path), "utf8").replace(
    /^```js\n\/\/ (\S+\.mjs)\n(.*?)^```$/gms,
    (_, file, source) => `\`\`\`sh\ncat > ${file} <<'END'\n${source}END\n\`\`\``,
  );
  return new Map(
    text
      .split(/^###? /m)
      .map((section): [string, string[]] => [
        section.startsWith("# ") ? "" : section.slice(0, section.indexOf("\n")),
        [...section.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block as string),
      ]),
  );
}

/** The command blocks of the troubleshooting guide. The section "Example cluster" starts the cluster that the others use. */
export const runbook = readCommandBlocks("docs/operations/troubleshooting.md");
