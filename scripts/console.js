// Builds the web console into dist/console/. `node scripts/console.js` builds only the console.
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, gzipSync } from "node:zlib";
import { withBuildLock } from "./build-lock.js";
import { build } from "./bundling.js";

const source = fileURLToPath(new URL("../src/web-console", import.meta.url));

/**
 * Writes index.html and the files that it loads to `dist`/console, each also compressed with gzip and Brotli.
 * Every name except index.html contains a hash of the content, so that browsers can cache the file forever.
 */
export async function buildConsole(dist) {
  const folder = join(dist, "console");
  const { outputFiles } = await build({
    entryPoints: ["main.tsx", "styles/console.css", "icon.svg"].map((file) => join(source, file)),
    entryNames: "[name]",
    // What only charts or Kubernetes' objects need is loaded on demand. esbuild names those files, because it writes their imports.
    splitting: true,
    chunkNames: "[name]-[hash]",
    outdir: folder,
    write: false,
    bundle: true,
    minify: true,
    format: "esm",
    target: ["chrome123", "firefox124", "safari17.5"],
    loader: { ".svg": "copy" },
    tsconfig: join(source, "tsconfig.json"),
    banner: { js: "// The licenses of the bundled packages are in dist/licenses.txt of metastore-kv." },
    logLevel: "warning",
  });
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const write = (name, contents) => {
    writeFileSync(join(folder, name), contents);
    writeFileSync(join(folder, `${name}.gz`), gzipSync(contents, { level: 9 }));
    writeFileSync(join(folder, `${name}.br`), brotliCompressSync(contents));
  };
  let page = readFileSync(join(source, "index.html"), "utf8");
  for (const { path, contents } of outputFiles) {
    const hash = createHash("sha256").update(contents).digest("hex").slice(0, 12);
    const isInPage = page.includes(`/assets/${basename(path)}`);
    const name = isInPage ? basename(path).replace(".", `-${hash}.`) : basename(path);
    page = page.replace(`/assets/${basename(path)}`, `/assets/${name}`);
    write(name, contents);
  }
  write("index.html", page);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const root = fileURLToPath(new URL("..", import.meta.url));
  await withBuildLock(root, () => buildConsole(join(root, "dist")));
}
