// The parts of the release check that only read files: versions, lockfiles, and the contents of the package.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { shell } from "./processes.js";

const read = (...path) => readFileSync(join(...path), "utf8");
const filesIn = (folder) =>
  readdirSync(folder, { recursive: true }).map((path) => path.replaceAll("\\", "/"));

/** Checks that the lockfile, the changelog, the image and the Helm chart have the version of package.json. */
export function checkVersions(repository, version) {
  const chart = read(repository, "deploy/kubernetes/Chart.yaml");
  const dockerfile = read(repository, "deploy/docker/Dockerfile");
  const found = {
    "package-lock.json": JSON.parse(read(repository, "package-lock.json")).version,
    "the first section of CHANGELOG.md": /^## (\S+)/m.exec(read(repository, "CHANGELOG.md"))?.[1],
    "the chart's version": /^version: "?([^"\s]+)/m.exec(chart)?.[1],
    "the Dockerfile's VERSION": /^ARG VERSION=(\S+)/m.exec(dockerfile)?.[1],
    "the chart's appVersion": /^appVersion: "?([^"\s]+)/m.exec(chart)?.[1],
  };
  for (const [place, other] of Object.entries(found)) {
    assert.ok(other === version, `package.json has the version ${version}, but ${place} has ${other}`);
  }
}

/** Checks that no lockfile contains the URL of a registry, which other users might be unable to reach. */
export function checkLockfiles(repository) {
  for (const path of shell('git ls-files "*package-lock.json"', repository).trim().split("\n")) {
    for (const { resolved = "" } of Object.values(JSON.parse(read(repository, path)).packages)) {
      const hint = "regenerate it with --omit-lockfile-registry-resolved";
      assert.ok(!resolved.includes("://"), `${path} refers to ${resolved}; ${hint}`);
    }
  }
}

/** Checks the files of the installed package. Call this before the program runs and writes its code cache. */
export function checkFiles(installed) {
  const targetsOf = (value) =>
    typeof value === "string" ? [value] : Object.values(value).flatMap(targetsOf);
  const { bin, exports, main, scripts, types } = JSON.parse(read(installed, "package.json"));
  for (const script of ["preinstall", "install", "postinstall", "prepare"]) {
    assert.ok(!(script in scripts), `the package must not have the install script "${script}"`);
  }
  for (const path of [...targetsOf([bin, exports, main, types]), "LICENSE", "NOTICE", "README.md"]) {
    assert.ok(existsSync(join(installed, path.replace(/\*$/, ""))), `the package lacks ${path}`);
  }
  const unwanted = filesIn(installed).filter((path) =>
    /^(src|test|bench|dist\/cache|docs\/(internals|reports))\b|\.(pem|log|tgz)$/.test(path),
  );
  assert.deepEqual(unwanted, [], `the package must not contain ${unwanted.join(", ")}`);
}

/**
 * Checks that the SBOM and the license texts cover every bundled package. The build derives both from the
 * bundlers' lists of inputs, so this uses the source maps as an independent record.
 */
export function checkThirdPartyFiles(installed) {
  const dist = join(installed, "dist");
  const { components } = JSON.parse(read(dist, "sbom.cdx.json"));
  const bundled = filesIn(dist)
    .filter((path) => path.endsWith("js.map"))
    .flatMap((path) => JSON.parse(read(dist, path)).sources)
    // A package's own source map may name a hidden build folder, which is not a package.
    .flatMap((source) => /.*node_modules\/((?:@[^/]+\/)?[^/.@][^/]*)/.exec(source)?.[1] ?? []);
  assert.ok(bundled.length > 0, "the source maps name no bundled package");
  for (const name of new Set(bundled)) {
    assert.ok(
      components.some((each) => each.name === name),
      `${name} is bundled, but is not in the SBOM`,
    );
  }
  const notices = read(dist, "licenses.txt")
    .split(/^-{80}$/m)
    .map((notice) => notice.trim());
  for (const { name, version } of components) {
    const notice = notices.find((each) => each.startsWith(`${name} ${version} `));
    assert.ok(notice?.includes("\n"), `dist/licenses.txt has no license text for ${name} ${version}`);
  }
}
