// Checks that the files which comments and documents cite exist, that Markdown links are not broken, that commands can be pasted,
// and that no gap in the history is ignored without a reason.
// `npm run check` runs it. It prints one line per problem and exits with 1 if there are any.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";

const isSource = (path) => /\.(tsx?|[cm]?js|go|py|rs|java)$/.test(path);
const isMarkdown = (path) => path.endsWith(".md");
const withoutCodeBlocks = (markdown) => markdown.replace(/^ *```.*?^ *```/gms, "");

/** Returns the prose of a file: the comments of source code, or Markdown without its code blocks. */
function proseOf(path, text) {
  if (isMarkdown(path)) return withoutCodeBlocks(text);
  return (text.match(/^\s*(\/\/|\/\*|\* ).*|\s\/\/ .*/gm) ?? []).join("\n");
}

/**
 * Checks that every cited TypeScript, Markdown or proto file exists, as well as every path that starts with one of
 * the repository's folders. A citation may be any trailing part of the path, such as `wal/scan.ts`.
 */
function checkCitations(path, text, knownPaths) {
  const words =
    proseOf(path, text)
      .replace(/https?:\/\/\S+|\]\([^)]*\)/g, " ")
      .match(/[\w*./-]*[\w*]/g) ?? [];
  const isCitation = (word) =>
    /^(src|test|docs|scripts|proto)\/|^\.*\/?\w[^.]*(\.test|\.generated)?\.(tsx?|md|proto)$/.test(word) &&
    !word.includes("*");
  return [...new Set(words)]
    .filter((word) => isCitation(word) && !knownPaths.has(word.replace(/^(\.\.?\/)+/, "")))
    .map((word) => `${path}: cites ${word}, which does not exist`);
}

/** Returns the anchors that GitHub generates for the headings of a document, and its explicit anchors. */
function anchorsOf(markdown) {
  const counts = new Map();
  const headings = [...withoutCodeBlocks(markdown).matchAll(/^#+ (.+)$/gm)].map(([, heading]) => {
    const anchor = heading
      .toLowerCase()
      .replace(/[^\p{L}\d _-]/gu, "")
      .replaceAll(" ", "-");
    const count = counts.get(anchor) ?? 0;
    counts.set(anchor, count + 1);
    return count === 0 ? anchor : `${anchor}-${count}`;
  });
  return [...headings, ...[...markdown.matchAll(/<a id="([^"]+)"/g)].map(([, id]) => id)];
}

function checkLinks(path, text, files) {
  if (!isMarkdown(path)) return [];
  const links = withoutCodeBlocks(text)
    .replace(/`[^`\n]*`/g, "")
    .matchAll(/\]\((?!\w+:)([^)\s]+)\)/g);
  return [...links].flatMap(([, link]) => {
    const [relativePath, anchor] = link.split("#");
    const target =
      relativePath === "" ? path : posix.join(posix.dirname(path), relativePath, ".").replace(/\/$/, "");
    const exists = files.has(target) || [...files.keys()].some((file) => file.startsWith(`${target}/`));
    const isValid = exists && (anchor === undefined || anchorsOf(files.get(target) ?? "").includes(anchor));
    return isValid ? [] : `${path}: the link to ${link} is broken`;
  });
}

/** Checks the commands in code blocks. An interactive zsh passes a comment as arguments, and a loop must end if its command keeps failing. */
function checkCommands(path, text) {
  if (!isMarkdown(path)) return [];
  const commands = [...text.matchAll(/^ *```(\w*)\n(.*?)^ *```/gms)].flatMap(([, language, block]) => {
    const lines = block.split("\n").map((line) => line.trim());
    if (/^(ba|z)?sh$/.test(language)) return lines;
    return lines.filter((line) => /^(metastore|etcdctl|npm|npx|node|curl|eval|until) /.test(line));
  });
  return commands.flatMap((line) => {
    const unquoted = line.replace(/'[^']*'|"[^"]*"/g, "''");
    if (/(^|\s)#/.test(unquoted)) return `${path}: move the comment into the text: ${line}`;
    if (/(^|[;&|(] *)(until|while) (?!read )/.test(unquoted))
      return `${path}: use a loop with a limit: ${line}`;
    return [];
  });
}

/** Checks that no read of history discards its gaps without a reason. A `Missing` that has no name can never be examined. */
function checkIgnoredGaps(path, text) {
  if (!path.startsWith("src/") || path === "src/history/read-changes.ts") return [];
  const discards = /(?<!= )new Missing\(\)|onGap: \(\) => (undefined|\{\})|ignoringGaps\(""\)/.test(text);
  return discards ? [`${path}: examine the gaps, or state with ignoringGaps why they do not matter`] : [];
}

/** Returns the problems in `files`, which maps each path in the repository to the file's text. */
export function findProblems(files) {
  const knownPaths = new Set();
  for (const path of files.keys()) {
    const parts = path.split("/");
    for (let count = 1; count <= parts.length; count++) {
      knownPaths.add(parts.slice(0, count).join("/")).add(parts.slice(-count).join("/"));
    }
  }
  return [...files].flatMap(([path, text]) => [
    ...checkCitations(path, text, knownPaths),
    ...checkLinks(path, text, files),
    ...checkCommands(path, text),
    ...checkIgnoredGaps(path, text),
  ]);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  process.chdir(fileURLToPath(new URL("..", import.meta.url)));
  const listing = execFileSync("git", ["ls-files", "--cached", "--others", "--exclude-standard"], {
    encoding: "utf8",
  });
  const hasProse = (path) => isSource(path) || isMarkdown(path) || path.endsWith(".proto");
  const paths = listing.split("\n").filter(existsSync);
  const problems = findProblems(
    new Map(paths.map((path) => [path, hasProse(path) ? readFileSync(path, "utf8") : ""])),
  );
  for (const problem of problems) console.error(problem);
  process.exitCode = problems.length > 0 ? 1 : 0;
}
