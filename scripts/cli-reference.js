// Generates docs/reference/cli.md from the built commands: `npm run docs -- cli`.
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const intro = `# Command-line reference

This page is generated from the \`--help\` text of the commands. Do not edit it; run \`npm run docs -- cli\`.`;

/** Returns the content of docs/reference/cli.md for the package built in `root`. */
export function cliReference(root) {
  const { commands } = JSON.parse(readFileSync(join(root, "oclif.manifest.json"), "utf8"));
  const exitCodes = execFileSync(process.execPath, [join(root, "bin/run.js"), "help", "exit-codes"], {
    encoding: "utf8",
  });
  const all = Object.values(commands).sort((left, right) => (left.id < right.id ? -1 : 1));
  const shared = new Map(
    all.flatMap(({ flags }) => Object.entries(flags).filter(([, flag]) => flag.helpGroup === "GLOBAL")),
  );
  const ofAll = ([name]) => all.every(({ flags }) => name in flags);
  return `${[
    intro,
    all.map(indexLine).join("\n"),
    "## Global flags",
    "Every command accepts these flags:",
    flagList([...shared].filter(ofAll).map(([, flag]) => flag)),
    "Commands that connect to a cluster also accept these flags:",
    flagList([...shared].filter((entry) => !ofAll(entry)).map(([, flag]) => flag)),
    `## Exit codes\n\n\`\`\`text\n${exitCodes.trimEnd()}\n\`\`\``,
    ...all.map(commandText),
  ].join("\n\n")}\n`;
}

function indexLine({ id, summary }) {
  const words = ["metastore", ...id.split(":")];
  return `- [${words.join(" ")}](#${words.join("-")}): ${escaped(summary)}`;
}

function commandText({ id, summary, description, examples, args, flags }) {
  const words = id.replaceAll(":", " ");
  const filled = (text) =>
    text.replaceAll("<%= config.bin %>", "metastore").replaceAll("<%= command.id %>", words);
  const argNames = Object.values(args)
    .filter(({ hidden }) => !hidden)
    .map((arg) => {
      const text = arg.name.replace(/[A-Z]/g, "_$&").toUpperCase() + (arg.multiple ? "..." : "");
      return { ...arg, text: arg.required ? text : `[${text}]` };
    });
  const argList = argNames.map((arg) => `- \`${arg.text}\`: ${escaped(arg.description)}`).join("\n");
  const own = Object.values(flags).filter(({ hidden, helpGroup }) => !hidden && helpGroup !== "GLOBAL");
  const groups = new Set(own.map(({ helpGroup }) => helpGroup));
  return [
    `## metastore ${words}`,
    escaped(summary),
    `\`\`\`sh\n${(examples ?? []).map(filled).join("\n")}\n\`\`\``,
    ...(description ? [paragraphs(filled(description))] : []),
    ...(argList ? [argList] : []),
    ...[...groups].flatMap((group) => [
      group ? `${group[0]}${group.slice(1).toLowerCase()}:` : "Flags:",
      flagList(own.filter(({ helpGroup }) => helpGroup === group)),
    ]),
  ].join("\n\n");
}

function flagList(flags) {
  return flags
    .map(({ char, name, type, options, helpValue, description, required, default: defaultValue }) => {
      const value =
        type === "boolean" ? "" : `=${options ? `<${options.join("|")}>` : (helpValue ?? "<value>")}`;
      const short = char ? `-${char}, ` : "";
      const defaultText = defaultValue === undefined ? "" : ` Default: \`${defaultValue}\`.`;
      return `- \`${short}--${name}${value}\`: ${required ? "(required) " : ""}${escaped(description)}${defaultText}`;
    })
    .join("\n");
}

/** Converts a description to Markdown. Indented paragraphs become code blocks. */
function paragraphs(text) {
  return text
    .split(/\n\n(?=\S)|(?<=^\S.*)\n\n(?= )/m)
    .map((part) =>
      part.startsWith("  ") ? `\`\`\`text\n${part.replace(/^ {2}/gm, "")}\n\`\`\`` : escaped(part),
    )
    .join("\n\n");
}

/** Escapes the characters that Markdown would treat as HTML tags or emphasis. */
function escaped(text) {
  return text.replace(/[<*]/g, "\\$&");
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const root = fileURLToPath(new URL("..", import.meta.url));
  writeFileSync(join(root, "docs/reference/cli.md"), cliReference(root));
}
