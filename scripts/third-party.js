// Describes the packages that are bundled into dist/. They are not dependencies of the published package, so
// scanners need a software bill of materials (SBOM) to find them, and their licenses must be shipped with them.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Packages that are published without a license file, each with a package that has the same license and the
 * same copyright holder. The source files of yoga-layout name the MIT license and Meta Platforms, Inc. The
 * packages of the AWS SDK come from one repository, and all declare the Apache License 2.0.
 */
const sameLicenseAs = {
  "yoga-layout": "react",
  "@aws-sdk/credential-provider-http": "@aws-sdk/credential-provider-node",
  "@aws-sdk/credential-provider-login": "@aws-sdk/credential-provider-node",
  "@aws-sdk/nested-clients": "@aws-sdk/credential-provider-node",
};

const readJson = (...path) => JSON.parse(readFileSync(join(...path), "utf8"));
const packageUrlOf = ({ name, version }) => `pkg:npm/${name.replace("@", "%40")}@${version}`;

/** Returns the key in package-lock.json of the package that contains a file, or "" for MetaStore's own files. */
const locationOf = (file) => /node_modules\/(?:.*\/node_modules\/)?(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? "";

/** Returns a map from the location of each bundled package to the locations of the packages that it imports. */
function importGraphOf(metafiles) {
  const graph = new Map();
  for (const [file, { imports }] of metafiles.flatMap(({ inputs }) => Object.entries(inputs))) {
    const location = locationOf(file);
    if (!graph.has(location)) graph.set(location, new Set());
    for (const { path, external } of imports) {
      const target = locationOf(path);
      if (!external && target !== "" && target !== location) graph.get(location).add(target);
    }
  }
  return graph;
}

/** Returns the license and notice files of an installed package as one text. Throws if it has no license file. */
function licenseTextOf(root, location, name) {
  const folder = join(root, name in sameLicenseAs ? `node_modules/${sameLicenseAs[name]}` : location);
  const files = readdirSync(folder).sort();
  const licenses = files.filter((file) => /^(licen[cs]e|copying)/i.test(file));
  if (licenses.length === 0) {
    throw new Error(
      `the bundled package ${name} has no license file; replace it, or add it to sameLicenseAs in scripts/third-party.js`,
    );
  }
  const notices = files.filter((file) => /^notice/i.test(file));
  return [...licenses, ...notices]
    .map((file) => readFileSync(join(folder, file), "utf8").trim())
    .join("\n\n");
}

/** Returns the CycloneDX component of a package. `integrity` is the hash of its archive, as npm records it. */
function componentOf({ name, version, license }, type, integrity) {
  if (typeof license !== "string") throw new Error(`the package ${name} declares no license in package.json`);
  const purl = packageUrlOf({ name, version });
  const sha512 = /sha512-(\S+)/.exec(integrity ?? "")?.[1];
  return {
    type,
    "bom-ref": purl,
    name,
    version,
    purl,
    licenses: [license.includes(" ") ? { expression: license } : { license: { id: license } }],
    ...(sha512 && { hashes: [{ alg: "SHA-512", content: Buffer.from(sha512, "base64").toString("hex") }] }),
  };
}

/** Returns the bundled packages in order of their package URLs. MetaStore itself has the location "". */
function packagesOf(root, metafiles) {
  const graph = importGraphOf(metafiles);
  const manifests = new Map([...graph.keys()].map((each) => [each, readJson(root, each, "package.json")]));
  // npm may install the same version of a package in several locations.
  const packages = new Map();
  for (const [location, imported] of graph) {
    const manifest = manifests.get(location);
    const url = packageUrlOf(manifest);
    if (!packages.has(url)) packages.set(url, { url, location, manifest, dependsOn: new Set() });
    for (const each of imported) packages.get(url).dependsOn.add(packageUrlOf(manifests.get(each)));
  }
  return [...packages.keys()].sort().map((url) => packages.get(url));
}

/**
 * Writes dist/sbom.cdx.json and dist/licenses.txt under `root`, for every package that is an input in one of
 * the `metafiles`. The SBOM has no timestamp or serial number, so that builds are reproducible.
 */
export function writeThirdPartyFiles(root, metafiles) {
  const packages = packagesOf(root, metafiles);
  const bundled = packages.filter(({ location }) => location !== "");
  const locked = readJson(root, "package-lock.json").packages;
  const sbom = {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: { component: componentOf(readJson(root, "package.json"), "application") },
    components: bundled.map(({ manifest, location }) =>
      componentOf(manifest, "library", locked[location]?.integrity),
    ),
    dependencies: packages.map(({ url, dependsOn }) => ({ ref: url, dependsOn: [...dependsOn].sort() })),
  };
  const notices = bundled.map(
    ({ location, manifest: { name, version, license } }) =>
      `${name} ${version} (${license})\n\n${licenseTextOf(root, location, name)}\n`,
  );
  writeFileSync(join(root, "dist", "sbom.cdx.json"), `${JSON.stringify(sbom, undefined, 2)}\n`);
  writeFileSync(join(root, "dist", "licenses.txt"), notices.join(`\n${"-".repeat(80)}\n\n`));
}
