// `node scripts/release/link-to-repository.js URL` edits the pages that the npm package contains. A link to a file that
// the package omits then leads to that file under URL, and the pages install from npm instead of a clone.
// The Release workflow runs this before it packs the package.
import { readFileSync, writeFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";
import { shell } from "./processes.js";

/** Returns `text`, the page at `path`, with `baseUrl` in each relative link whose target is not among `packedPaths`. */
export function linkToRepository(path, text, packedPaths, baseUrl) {
  return text.replace(/(?<=\]\()(?!\w+:)[\w./-]+(?=[#)])/g, (link) => {
    const target = posix.join(posix.dirname(path), link).replace(/\/$/, "");
    const isPacked = packedPaths.some((packed) => packed === target || packed.startsWith(`${target}/`));
    return isPacked ? link : `${baseUrl}/${target}`;
  });
}

/** Returns `text` without the passages that are marked as being for a clone, and with commands that install from npm. */
export function installFromNpm(text) {
  return text
    .replace(/^<!-- clone -->$.*?^<!-- \/clone -->\n+/gms, "")
    .replaceAll('"./$(npm pack --silent)"', "metastore-kv")
    .replaceAll("git+https://git.example.com/metastore.git", "metastore-kv");
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [baseUrl] = process.argv.slice(2);
  if (!URL.canParse(baseUrl)) throw new Error("pass the URL under which the repository's files are browsed");
  process.chdir(fileURLToPath(new URL("../..", import.meta.url)));
  // The result is an array or an object with one entry, depending on the version of npm.
  const [{ files }] = Object.values(JSON.parse(shell("npm pack --dry-run --json --ignore-scripts", ".")));
  const packedPaths = files.map(({ path }) => path);
  for (const path of packedPaths.filter((each) => each.endsWith(".md")))
    writeFileSync(
      path,
      linkToRepository(path, installFromNpm(readFileSync(path, "utf8")), packedPaths, baseUrl),
    );
}
