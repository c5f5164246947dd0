/** Determines the program name to use in help and hints. */

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the command that the user should type to start this program.
 *
 * If npm started the program, `metastore` is probably not on the user's PATH. The result then uses npx with this package's own name,
 * because on a host where it is not installed npx would download and run the unrelated npm package named `metastore`.
 */
export function programName(environment: Environment = process.env): string {
  return environment["npm_command"] === undefined ? "metastore" : "npx metastore-kv";
}

/** Rewrites each `metastore ...` command in a message so that it begins with {@link programName}. */
export function withProgramName(text: string, environment?: Environment): string {
  return text.replace(/(?<![.\w/-])metastore (?=[a-z-])/g, `${programName(environment)} `);
}
