/** Finds the dependencies whose code a release contains. npm cannot tell, because all are development dependencies. */
import { execSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../harness/programs.ts";

interface Package {
  readonly name: string;
  readonly version: string;
}

const query = (selector: string): (Package & { location: string })[] =>
  JSON.parse(
    execSync(`npm query "${selector}"`, { cwd: repositoryRoot, encoding: "utf8", maxBuffer: 2 ** 26 }),
  );
const idOf = ({ name, version }: Package): string => `${name}@${version}`;

/** Returns the folders, such as `node_modules/express`, of the packages that the build bundles or the image contains. */
export function shippedPackages(): Set<string> {
  const sbom = JSON.parse(readFileSync(join(repositoryRoot, "dist/sbom.cdx.json"), "utf8"));
  const bundled = new Set((sbom.components as Package[]).map(idOf));
  // deploy/docker/install.sh copies these packages.
  const inImage = query("#rocksdb-native, #rocksdb-native *");
  return new Set(
    [...query("*").filter((each) => bundled.has(idOf(each))), ...inImage].map(({ location }) => location),
  );
}
