/** Determines the program name to use in help and hints. */

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the command that the user should type to start this program: `metastore`, or `npx metastore-kv` if
 * npm started the program.
 *
 * It is never `npx metastore`, because that could download and run an unrelated npm package.
 */
export function programName(environment: Environment = process.env): string {
  return environment["npm_command"] === undefined ? "metastore" : "npx metastore-kv";
}

/**
 * Rewrites each `metastore ...` command in a message as `npx metastore-kv ...` if npm started this program.
 */
export function withProgramName(text: string, environment?: Environment): string {
  return text.replace(/(?<![.\w/-])metastore (?=[a-z-])/g, `${programName(environment)} `);
}
