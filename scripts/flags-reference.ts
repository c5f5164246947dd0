// Makes docs/reference/server-flags.md of the flags that a member knows: `npx tsx scripts/flags-reference.ts`.
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { environmentNames, type FlagSpec } from "../src/server/config/flags/flag-spec.ts";
import { serveFlags } from "../src/server/config/flags/flags.ts";

const intro = `# Flags of a member

Made by \`npx tsx scripts/flags-reference.ts\` of the code; do not edit. \`metastore serve\` takes every flag of etcd 3.7, as etcd
writes them (\`-name\`, \`--name=x\`, given twice: the last counts), each also as an environment variable and, in a file for
\`--config-file\`, by its name without dashes. A flag comes before its variable, and \`METASTORE_\` before \`ETCD_\`.`;

const groupNames: Readonly<Record<FlagSpec["group"], string>> = {
  MEMBER: "The member",
  CLUSTER: "The cluster",
  LIMITS: "Limits",
  SECURITY: "Security",
  LOGGING: "Logs and metrics",
  STORAGE: "Storage",
};

/** The text of docs/reference/server-flags.md. */
export function flagsReference(): string {
  const served = serveFlags.filter(({ support }) => support === "served");
  const sections = Object.entries(groupNames).map(
    ([group, name]) => `## ${name}\n\n${servedTable(served.filter((flag) => flag.group === group))}`,
  );
  const others = serveFlags.filter(({ support }) => support !== "served");
  return `${[intro, ...sections, `## Known, and without effect here\n\n${unservedTable(others)}`].join("\n\n")}\n`;
}

function servedTable(flags: readonly FlagSpec[]): string {
  const rows = flags.map((flag) => {
    const variable = environmentNames(flag).at(-1)!;
    const fallback = flag.default === "" ? "" : `\`${cell(flag.default)}\``;
    return `| \`--${flag.name}\` | \`${variable}\` | ${fallback} | ${cell(flag.help)} |`;
  });
  return ["| flag | variable | unless set | |", "|---|---|---|---|", ...rows].join("\n");
}

const effects: Readonly<Record<string, string>> = {
  inert: "is taken, with a warning",
  refused: "stops the start",
  legacy: "is taken",
};

function unservedTable(flags: readonly FlagSpec[]): string {
  const rows = flags.map(
    ({ name, support, reason = "" }) => `| \`--${name}\` | ${effects[support]} | ${cell(reason)} |`,
  );
  return ["| flag | a value of its own | why |", "|---|---|---|", ...rows].join("\n");
}

function cell(text: string): string {
  return text.replaceAll("|", "\\|").replaceAll("<", "&lt;");
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(new URL("../docs/reference/server-flags.md", import.meta.url), flagsReference());
