// Enforces the layers of docs/internals/architecture.md. A folder imports only what its row in the table names, a module is
// imported only through its index.ts, and the deterministic core depends on neither Node nor npm packages.

/** Returns rows in which each layer may import `base` and the layers before it. Folders in brackets share a layer. */
function stack(base, layers) {
  return Object.fromEntries(
    layers.flatMap((layer, position) =>
      [layer].flat().map((folder) => [folder, [...base, ...layers.slice(0, position + 1).flat()]]),
    ),
  );
}

const history = ["history", "history/change-files"];
const engine = ["history", "kubernetes", "plan", "undo"];
const libraries = [
  ...[...engine, "history/change-files", "tls", "codec", "migrations/tools"],
  ...["client", "monitor", "monitor/model", "recorder"],
];
/** What every feature of the CLI may import. */
const featureBase = [...libraries, "cli/framework", "cli/plans", "cli/past", "cli/browse", "cli/cluster"];

// The server knows nothing of undo, so that a rule of undo can change without a cluster version.
const server = stack(
  [...history, "migrations", "migrations/change-log", "migrations/tools", "tls", "codec"],
  [
    ...["server/util", "server/raft", "server/storage", "server/auth", "server/mvcc", "server/lease", "server/watch"],
    ...["server/state", "migrations/state", "server/change-log", "server/backup-format", "migrations/backup"],
    ...["server/config", "server/node", "migrations/member", "server/peer"],
    ["server/api", "server/api/http/rest/changes"],
    ["server/failpoints", "server/logging", "server/metrics"],
    ["server/secrets", "server/tracing"],
    "server/bootstrap",
    ["server/backup", "server/runtime"],
    "server",
  ],
);

const features = {
  "cli/archive": [...featureBase, "cli/doctor"], // It reports its check as findings of doctor.
  "cli/browse": featureBase,
  "cli/certs": featureBase,
  "cli/cluster": featureBase,
  "cli/doctor": featureBase,
  "cli/mirror": featureBase,
  "cli/playground": featureBase,
  "cli/scripting": featureBase,
  "cli/transfer": [...featureBase, "cli/archive", "server"], // `export` replays an archive.
  "cli/tui": featureBase,
  "cli/undo": featureBase,
};

/**
 * The table of layers. Each folder of src/ may import lib/ and the folders in its row. A row stands for a folder with its
 * subfolders, except those that have a row of their own.
 */
const mayImport = {
  lib: [],
  tls: [],
  history: [],
  migrations: ["history"],
  "history/change-files": ["history", "migrations"],
  "migrations/change-log": [...history, "migrations"],
  codec: history,
  "migrations/tools": [...history, "migrations", "codec"],

  kubernetes: [],
  plan: ["history", "kubernetes"],
  ...stack(
    ["history", "kubernetes", "plan"],
    ["undo/change-sets", "undo/auth", "undo/key-rules", "undo/kube-policy", "undo"],
  ),

  ...server,
  "server/api/http/rest/changes": [...server["server/api"], ...engine], // It lists change sets.

  client: [...history, "codec", "client/history-api", "client/undo-api"],
  "client/history-api": [...history, "codec", "client"],
  "client/undo-api": [...engine, "history/change-files", "codec", "client", "client/history-api"],
  "index.ts": ["client"],
  testing: ["index.ts", "server"], // The build shares index.ts. Importing client/ would bundle a second client.
  "monitor/model": [],
  monitor: ["client", "monitor/model"],
  recorder: [...history, "client", "codec", "migrations/change-log"],
  "web-console": [...engine, "monitor/model"],

  ...stack(libraries, ["cli/framework", "cli/plans", "cli/past"]),
  ...features,
  commands: [...featureBase, ...Object.keys(features), "server"],
  "command-files.ts": ["cli/framework", "commands"],
  "program.ts": ["cli/framework", "command-files.ts"],
};

/** Returns the pattern for the files of a row. */
function filesOf(row) {
  if (!(row in mayImport)) throw new Error(`the table of layers has no row for ${row}`);
  if (row.endsWith(".ts")) return `^src/${row.replace(".", "\\.")}$`;
  const subfolders = Object.keys(mayImport).filter((other) => other.startsWith(`${row}/`));
  return `^src/${subfolders.map((subfolder) => `(?!${subfolder}/)`).join("")}${row}/`;
}

const layerRules = [
  ...Object.entries(mayImport).map(([row, allowed]) => ({
    name: `${row.replaceAll("/", "-")}-imports-lower-layers`,
    comment: "A folder may import only lib/ and what its row in the table of layers names.",
    severity: "error",
    from: { path: filesOf(row) },
    to: { path: "^src/", pathNot: ["lib", row, ...allowed].map(filesOf) },
  })),
  {
    name: "folder-has-a-layer",
    comment: "A new folder needs a row in the table of layers.",
    severity: "error",
    from: { path: "^src/", pathNot: Object.keys(mayImport).map(filesOf) },
    to: {},
  },
];

const modules = [
  ...["tls", "codec", "history", "history/change-files", "kubernetes", "plan", "undo"],
  ...["client", "testing", "monitor", "recorder"],
  ...["change-log", "state", "backup", "member"].map((name) => `migrations/${name}`),
  ...["cli/plans", "cli/past", "cli/archive/store", ...Object.keys(features)],
  ...[
    ...["raft", "storage", "storage/disk", "storage/snapshot", "storage/wal", "auth", "mvcc", "lease", "watch"],
    ...["state", "change-log", "backup-format", "node", "peer", "api", "config", "failpoints", "logging", "metrics"],
    ...["secrets", "tracing", "bootstrap", "backup", "runtime"],
  ].map((name) => `server/${name}`),
];

/** Files other than index.ts through which a module may be imported. */
const additionalEntryPoints = {
  "cli/archive": ["store/index", "store/flags"],
  "cli/archive/store": ["flags"],
  "cli/cluster": ["discovery", "history-handover", "restored-member"],
  "cli/transfer": ["archived-keys"],
  "cli/undo": ["flags"],
  history: ["change-files/index", "change-files/to-change"],
  "history/change-files": ["to-change"],
  codec: ["json/txn-document"],
  monitor: ["model/index"],
  "server/storage": ["cluster-version"],
  "server/api": ["version", "transport/transport", "http/index", "grpc/index", "services/index"],
};

const entryPointRules = modules.map((folder) => ({
  name: `${folder.replaceAll("/", "-")}-entry-point`,
  comment: "A module may be imported only through its index.ts.",
  severity: "error",
  from: { path: "^src/", pathNot: `^src/${folder}/` },
  to: {
    path: `^src/${folder}/`,
    pathNot: `^src/${folder}/(${["index", ...(additionalEntryPoints[folder] ?? [])].join("|")})\\.ts$`,
  },
}));

/** The implementation file behind lib/fs/fs.ts. */
const fsInternals = "file-lock";

/** The modules whose components share a context: `MemberNode` and `StateMachine`. */
const modulesWithContext = "^src/server/(node|state)/";

module.exports = {
  forbidden: [
    ...layerRules,
    ...entryPointRules,
    {
      name: "no-circular",
      severity: "error",
      from: { pathNot: modulesWithContext },
      to: { circular: true },
    },
    {
      name: "no-circular-at-run-time",
      comment: "A component may import the type of the context that creates it. Such an import loads no code.",
      severity: "error",
      from: { path: modulesWithContext },
      to: { circular: true, viaOnly: { dependencyTypesNot: ["type-only"] } },
    },
    {
      name: "server-entry-point",
      comment: "The server may be imported only through server/index.ts and server/settings.ts.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/(server|migrations)/" },
      to: { path: "^src/server/", pathNot: "^src/server/(index|settings)\\.ts$" },
    },
    {
      name: "web-console-runs-in-a-browser",
      comment: "Of lib/, the web console shares only the API's definitions and text formatting.",
      severity: "error",
      from: { path: "^src/web-console/" },
      to: { path: "^src/lib/", pathNot: "^src/lib/(api/|text/|timeline\\.ts)" },
    },
    {
      name: "no-node-in-the-browser",
      comment: "The web console and the code that it shares may not import Node modules.",
      severity: "error",
      from: { path: "^src/(web-console/|history/[^/]+$|kubernetes/|plan/|undo/|lib/(api|text)/|monitor/model/)" },
      to: { dependencyTypes: ["core"] },
    },
    {
      name: "preact-only-in-web-console",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/web-console/" },
      to: { path: "^node_modules/(preact|uplot)/" },
    },
    {
      name: "ink-only-in-dashboard",
      comment: "Loading Ink and React takes half a second, so only the dashboard may import them.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/cli/tui/screen/" },
      to: { path: "^(node_modules/)?(ink|react)(/|$)" },
    },
    {
      name: "dashboard-on-demand",
      comment: "The dashboard is imported when it is opened, not at startup.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/cli/tui/screen/" },
      to: { path: "^src/cli/tui/screen/", dynamic: false, dependencyTypesNot: ["type-only"] },
    },
    {
      name: "x509-on-demand",
      comment: "The X.509 library is imported when it is needed, not at startup.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/tls/x509\\.ts$" },
      to: { path: "^src/tls/x509\\.ts$|@peculiar/", dynamic: false },
    },
    {
      name: "pkcs12-on-demand",
      comment: "The library that writes PKCS#12 files is imported when it is needed, not at startup.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/cli/certs/pkcs12\\.ts$" },
      to: { path: "^src/cli/certs/pkcs12\\.ts$|node-forge", dynamic: false },
    },
    {
      name: "archive-libraries-on-demand",
      comment: "The libraries for age and S3 are imported when they are needed, not at startup.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/cli/archive/store/libraries\\.ts$" },
      to: {
        path: "^src/cli/archive/store/libraries\\.ts$|age-encryption|aws4fetch|@aws-sdk/|@smithy/|agent-base|proxy-agent|proxy-from-env",
        dynamic: false,
      },
    },
    {
      name: "txn-document-on-demand",
      comment: "The transaction document needs zod, which only the REST API may load at once.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/server/api/http/rest/" },
      to: { path: "^src/codec/json/txn-document\\.ts$", dynamic: false },
    },
    {
      name: "deterministic-core",
      comment: "The deterministic core may import neither Node modules nor npm packages.",
      severity: "error",
      from: { path: "^src/server/(raft|mvcc|lease|auth|watch|state|change-log)/" },
      to: { dependencyTypes: ["core", "npm"] },
    },
    {
      name: "node-fs-only-in-lib",
      comment: "The server reaches the file system through lib/fs/fs.ts, so that tests can replace it.",
      severity: "error",
      from: {
        path: "^src/(lib|history|tls|codec|server)/",
        pathNot: [
          `^src/lib/(docs-pointer|source-positions|fs/(fs|${fsInternals}))\\.ts$`,
          "^src/server/(logging/log-file|util/(import-optional|install-command|socket-path))\\.ts$",
        ],
      },
      to: { path: "^(node:)?fs(/promises)?$" },
    },
    {
      name: "fs-internals",
      severity: "error",
      from: { path: "^src/", pathNot: [`^src/lib/fs/(fs|${fsInternals})\\.ts$`] },
      to: { path: `^src/lib/fs/(${fsInternals})\\.ts$` },
    },
    {
      name: "no-orphans",
      severity: "error",
      from: { orphan: true, path: "^src/", pathNot: "^src/(commands/|index\\.ts)" },
      to: {},
    },
  ],
  options: {
    tsPreCompilationDeps: true,
    tsConfig: { fileName: "tsconfig.json" },
    doNotFollow: { path: "node_modules" },
    enhancedResolveOptions: { extensions: [".ts", ".tsx", ".js"] },
  },
};
