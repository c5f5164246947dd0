/**
 * Build step that records the CLI's commands and flags in a manifest for oclif, the command-line framework.
 * The build (scripts/program.js) calls it.
 */

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Plugin } from "@oclif/core";

/**
 * Writes oclif.manifest.json in `root` from the built commands, as part of the build. With the manifest,
 * oclif reads one file instead of loading every command.
 */
export async function writeManifest(root: string): Promise<void> {
  const plugin = new Plugin({
    root,
    type: "core",
    ignoreManifest: true,
    errorOnManifestCreate: true,
    respectNoCacheDefault: true,
  });
  await plugin.load();
  await writeFile(join(root, "oclif.manifest.json"), `${JSON.stringify(plugin.manifest)}\n`);
}
