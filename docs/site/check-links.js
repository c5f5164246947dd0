// Checks that every link in the built site leads to a page and a heading. VitePress checks neither the headings nor the
// navigation. It prints one line per broken link and exits with 1 if there are any.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { base } from "./.vitepress/config.js";

const dist = fileURLToPath(new URL(".vitepress/dist", import.meta.url));
const pages = new Map(
  readdirSync(dist, { recursive: true })
    .filter((path) => path.endsWith(".html"))
    .map((path) => [base + path, readFileSync(join(dist, path), "utf8")]),
);
for (const [path, html] of pages) {
  for (const [, link] of html.matchAll(/<a [^>]*?href="(?!\w+:)([^"]+)"/g)) {
    const { pathname, hash } = new URL(link, `file://${path}`);
    const target = pages.get(decodeURIComponent(pathname).replace(/\/$/, "/index.html"));
    if (target?.includes(hash === "" ? "" : ` id="${decodeURIComponent(hash.slice(1))}"`)) continue;
    console.error(`${path}: the link to ${link} is broken`);
    process.exitCode = 1;
  }
}
