// Copies the README, and every file that can be reached from it by links, into pages/ for VitePress. A linked source
// file or folder becomes a page too, so the site works without access to the repository.
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";

const pages = "docs/site/pages";
const isImage = (path) => /\.(png|svg)$/.test(path);
const isFolder = (path) => statSync(path).isDirectory();
const languages = { ".cjs": "js", ".service": "ini", ".timer": "ini", "": "text" };

/** Returns the file that a link to `path` shows. As on GitHub, a folder shows its README if it has one. */
function shownFile(path) {
  return isFolder(path) && readdirSync(path).includes("README.md") ? posix.join(path, "README.md") : path;
}

/** Returns the path in pages/ for a file or folder of the repository. */
function pageOf(path) {
  // VitePress ignores hidden files.
  const page = path.replace(/^\./, "");
  if (isFolder(path)) return posix.join(page, "index.md");
  if (isImage(path)) return page;
  return page.endsWith(".md") ? page.replace(/README\.md$/, "index.md") : `${page}.md`;
}

function markdownOf(path) {
  if (path.endsWith(".md")) return readFileSync(path, "utf8");
  const extension = posix.extname(path);
  const body = isFolder(path)
    ? readdirSync(path).map((name) => `- \`${name}\``)
    : [`~~~~${languages[extension] ?? extension.slice(1)}`, readFileSync(path, "utf8").trimEnd(), "~~~~"];
  return [`# \`${path}\``, "", ...body].join("\n");
}

process.chdir(fileURLToPath(new URL("../..", import.meta.url)));
rmSync(pages, { recursive: true, force: true });
// The loop also visits the paths that it adds.
const paths = new Set(["README.md"]);
for (const path of paths) {
  const page = pageOf(path);
  const destination = posix.join(pages, page);
  mkdirSync(posix.dirname(destination), { recursive: true });
  if (isImage(path)) {
    cpSync(path, destination);
    continue;
  }
  // The first three alternatives match code, which contains no links.
  const codeOrLink = /^~~~~.*^~~~~$|^ *```.*?^ *```|`[^`\n]*`|\]\((?!\w+:)([^)#\s]+)/gms;
  const markdown = markdownOf(path).replace(codeOrLink, (match, link) => {
    if (link === undefined) return match;
    const target = posix.join(posix.dirname(path), link);
    if (!statSync(target, { throwIfNoEntry: false }))
      throw new Error(`${path}: the link to ${link} is broken`);
    paths.add(shownFile(target));
    return `](./${posix.relative(posix.dirname(page), pageOf(shownFile(target)))}`;
  });
  writeFileSync(destination, markdown);
}
