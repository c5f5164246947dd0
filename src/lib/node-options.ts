/** Distinguishes the flags that the user has given to Node from those that the program has added. */

/** The environment variable in which a process that replaces itself lists the flags that it adds, separated by spaces. */
export const ADDED_FLAGS_VARIABLE = "METASTORE_ADDED_NODE_FLAGS";

/** Returns Node's flags in this process. A later one overrides an earlier one. */
export function nodeOptions(): string[] {
  return [...(process.env["NODE_OPTIONS"] ?? "").split(" "), ...process.execArgv];
}

/** Returns the flags of {@link nodeOptions} that the user has set. */
export function userNodeOptions(): string[] {
  const added = process.env[ADDED_FLAGS_VARIABLE]?.split(" ") ?? [];
  return nodeOptions().filter((flag) => !added.includes(flag));
}
