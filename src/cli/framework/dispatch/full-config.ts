/** Loads oclif's own configuration, which only help and completion need. */

import { Config, type Interfaces, Plugin } from "@oclif/core";

/** Maps a command name to a function that imports the module whose default export is the command's class. */
export type CommandLoaders = Readonly<Record<string, () => Promise<{ readonly default: object }>>>;

/**
 * Loads oclif's full configuration, which describes every command. The descriptions come from
 * oclif.manifest.json. Without that file they come from the commands themselves, which is slower.
 */
export async function loadFullConfig(
  options: Pick<Interfaces.Options, "root" | "pjson">,
  commands: CommandLoaders,
): Promise<Config> {
  // oclif would look for one file per command, but the build bundles the commands into a single file.
  const plugin = Object.assign(new Plugin({ ...options, isRoot: true }), {
    getCommandIDs: async () => Object.keys(commands).map((name) => name.replaceAll(" ", ":")),
    findCommand: async (id: string) =>
      Object.assign((await commands[id.replaceAll(":", " ")]!()).default, { id }),
  }) as Plugin;
  await plugin.load();
  // Without SHELL, oclif reads the user's passwd entry, which a container's user id may not have.
  const isShellUnset = process.env["SHELL"] === undefined;
  if (isShellUnset) process.env["SHELL"] = "unknown";
  try {
    return await Config.load({ ...options, plugins: new Map([[plugin.name, plugin]]) });
  } finally {
    if (isShellUnset) delete process.env["SHELL"];
  }
}
