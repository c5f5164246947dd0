/** Groups the commands by task, for the top-level help. */

/** The sections of the top-level help. Maps each heading to the names of the commands listed under it, in order. */
export const commandGroups: Readonly<Record<string, readonly string[]>> = {
  "READ AND WRITE KEYS": ["get", "put", "del", "edit", "txn", "batch"],
  "BROWSE AND COPY": ["browse", "ls", "tree", "du", "export", "import", "mirror"],
  "REVIEW AND UNDO CHANGES": ["history", "diff", "rollback"],
  "WATCH AND COORDINATE": ["watch", "wait", "lock", "elect", "lease"],
  "RUN SERVERS": ["serve", "playground", "gateway", "grpc-proxy"],
  "OPERATE A CLUSTER": [
    "cluster",
    "doctor",
    "member",
    "leader",
    "snapshot",
    "compact",
    "defrag",
    "alarm",
    "bench",
    "wal",
  ],
  "CONTROL ACCESS": ["auth", "user", "role", "cert"],
  "SET UP THE CLI": ["context", "completion", "version", "help"],
};

/** Sorts names into their groups and omits empty groups. Names that have no group come last, under "OTHER". */
export function groupCommands(names: readonly string[]): (readonly [heading: string, names: string[]])[] {
  const grouped = Object.values(commandGroups).flat();
  const groups = { ...commandGroups, OTHER: names.filter((name) => !grouped.includes(name)) };
  return Object.entries(groups)
    .map(([heading, members]) => [heading, members.filter((name) => names.includes(name))] as const)
    .filter(([, members]) => members.length > 0);
}
