// The stack of docs/ARCHITECTURE.md as a check: imports point down, folders are entered by their door, the core
// touches neither Node nor npm.
const floors = [
  ["lib", "^src/lib/"],
  ["tls", "^src/tls/"],
  ["codec", "^src/codec/"],
  ["raft", "^src/server/raft/"],
  ["storage", "^src/server/storage/"],
  ["auth", "^src/server/auth/"],
  ["mvcc", "^src/server/mvcc/"],
  ["lease", "^src/server/lease/"],
  ["watch", "^src/server/watch/"],
  ["state", "^src/server/state/"],
  ["backup-files", "^src/server/backup/(bolt|etcd)/"],
  ["node", "^src/server/node/"],
  ["peer", "^src/server/peer/"],
  ["api", "^src/server/api/"],
  ["server", "^src/server/(backup/(?!bolt/|etcd/)|(config|failpoints|log|metrics)/)|^src/server/[^/]+\\.ts$"],
];
const users = "^src/(client|cli|tui|playground|commands|index\\.ts)";

const upward = floors.map(([name, path], floor) => ({
  name: `no-up-from-${name}`,
  comment: "a floor imports only floors below it",
  severity: "error",
  from: { path },
  to: { path: [...floors.slice(floor + 1).map(([, above]) => above), users] },
}));

const doors = ["tls", "codec", "server/raft", "server/storage", "server/storage/disk", "server/storage/snapshot", "server/storage/wal", "server/auth", "server/mvcc", "server/lease", "server/watch", "server/backup", "server/backup/bolt", "server/backup/etcd", "server/config", "server/failpoints", "server/log", "server/metrics", "server/state", "server/node", "server/peer", "server/api", "client", "tui", "playground"].map(
  (folder) => ({
    name: `door-of-${folder.replaceAll("/", "-")}`,
    comment: "a folder is imported only through its index.ts",
    severity: "error",
    from: { path: "^src/", pathNot: `^src/${folder}/` },
    to: { path: `^src/${folder}/`, pathNot: `^src/${folder}/(index\\.ts$${folder === "server/api" ? "|transport\\.ts$|http/index\\.ts$|wire/index\\.ts$|services/index\\.ts$" : folder === "server/backup" ? "|(bolt|etcd)/index\\.ts$" : ""})` },
  }),
);

/** What lib/fs.ts is made of: nobody else loads them. */
const partsOfFs = "file-lock|descriptor-reserve";

module.exports = {
  forbidden: [
    ...upward,
    ...doors,
    { name: "no-circular", severity: "error", from: {}, to: { circular: true } },
    {
      name: "server-door",
      comment: "users of the server enter by server/index.ts",
      severity: "error",
      from: { path: users },
      to: { path: "^src/server/", pathNot: "^src/server/index\\.ts$" },
    },
    {
      name: "only-commands-see-server",
      severity: "error",
      from: { path: "^src/(client|cli|tui|playground)/" },
      to: { path: "^src/server/" },
    },
    {
      name: "client-below-cli",
      severity: "error",
      from: { path: "^src/client/" },
      to: { path: "^src/(cli|tui|playground|commands)/" },
    },
    { name: "cli-below-commands", severity: "error", from: { path: "^src/(cli|tui|playground)/" }, to: { path: "^src/commands/" } },
    {
      name: "ink-in-the-screen",
      comment: "Ink and React cost half a second of start: the screen alone has them",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/tui/screen/" },
      to: { path: "^(node_modules/)?(ink|react)(/|$)" },
    },
    {
      name: "screen-when-needed",
      comment: "the screen is imported when it is opened, not at start",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/tui/screen/" },
      to: { path: "^src/tui/screen/", dynamic: false, dependencyTypesNot: ["type-only"] },
    },
    {
      name: "x509-on-demand",
      comment: "the X.509 library is imported when it is needed, not at start",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/tls/x509\\.ts$" },
      to: { path: "^src/tls/x509\\.ts$|@peculiar/", dynamic: false },
    },
    {
      name: "pure-core",
      comment: "raft, mvcc, lease, auth and state know neither Node nor npm",
      severity: "error",
      from: { path: "^src/server/(raft|mvcc|lease|auth|watch|state)/" },
      to: { dependencyTypes: ["core", "npm"] },
    },
    {
      name: "one-fs",
      severity: "error",
      from: { path: "^src/(lib|tls|codec|server)/", pathNot: [`^src/lib/(fs|log-file|socket-path|${partsOfFs})\\.ts$`] },
      to: { path: "^(node:)?fs(/promises)?$" },
    },
    {
      name: "fs-parts-through-fs",
      severity: "error",
      from: { path: "^src/", pathNot: [`^src/lib/(fs|${partsOfFs})\\.ts$`] },
      to: { path: `^src/lib/(${partsOfFs})\\.ts$` },
    },
    { name: "no-orphans", severity: "error", from: { orphan: true, path: "^src/", pathNot: "^src/(commands/|index\\.ts)" }, to: {} },
  ],
  options: {
    tsPreCompilationDeps: true,
    tsConfig: { fileName: "tsconfig.json" },
    doNotFollow: { path: "node_modules" },
    enhancedResolveOptions: { extensions: [".ts", ".tsx", ".js"] },
  },
};
