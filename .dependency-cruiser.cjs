// Enforces the layers of docs/internals/architecture.md. Imports point to lower layers, a module is imported only
// through its index.ts, and the deterministic core depends on neither Node nor npm packages.
const layers = [
  ["lib", "^src/lib/"],
  ["history", "^src/history/[^/]+\\.ts$"],
  ["basic-migrations", "^src/migrations/[^/]+\\.ts$"],
  ["change-files", "^src/history/change-files/"],
  ["change-file-migrations", "^src/migrations/change-log/"],
  ["kube-objects", "^src/kubernetes/"],
  ["plan", "^src/plan/"],
  ["change-sets", "^src/undo/change-sets/"],
  ["undo-auth", "^src/undo/auth/"],
  ["key-rules", "^src/undo/key-rules/"],
  ["kube-policy", "^src/undo/kube-policy/"],
  ["undo", "^src/undo/[^/]+\\.ts$"],
  ["tls", "^src/tls/"],
  ["codec", "^src/codec/"],
  ["tool-migrations", "^src/migrations/tools/"],
  ["util", "^src/server/util/"],
  ["raft", "^src/server/raft/"],
  ["storage", "^src/server/storage/"],
  ["auth", "^src/server/auth/"],
  ["mvcc", "^src/server/mvcc/"],
  ["lease", "^src/server/lease/"],
  ["watch", "^src/server/watch/"],
  ["state", "^src/server/state/"],
  ["state-migrations", "^src/migrations/state/"],
  ["change-log", "^src/server/change-log/"],
  ["backup-format", "^src/server/backup-format/"],
  ["backup-migrations", "^src/migrations/backup/"],
  ["config", "^src/server/config/"],
  ["node", "^src/server/node/"],
  ["member-migrations", "^src/migrations/member/"],
  ["peer", "^src/server/peer/"],
  ["api", "^src/server/api/"],
  ["server-support", "^src/server/(failpoints|logging|metrics)/"],
  ["secrets-and-tracing", "^src/server/(secrets|tracing)/"],
  ["bootstrap", "^src/server/bootstrap/"],
  ["backup-and-runtime", "^src/server/(backup|runtime)/"],
  ["server", "^src/server/[^/]+\\.ts$"],
];

/** The modules above the server's layers: the client library and the command-line program. */
const applications = "^src/(client|monitor|recorder|cli|testing|commands|index\\.ts)";

const layerRules = layers.map(([name, path], position) => ({
  name: `${name}-imports-lower-layers`,
  comment: "A layer may import only the layers below it.",
  severity: "error",
  from: { path },
  to: { path: [...layers.slice(position + 1).map(([, higher]) => higher), applications] },
}));

const modules = [
  ...["tls", "codec", "client", "testing", "monitor", "recorder", "history", "history/change-files", "undo"],
  ...["change-log", "state", "backup", "member"].map((name) => `migrations/${name}`),
  ...["archive", "archive/store", "doctor", "mirror", "past", "plans", "playground", "transfer", "tui", "undo"].map(
    (name) => `cli/${name}`,
  ),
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
  "cli/past": ["omissions", "past-state"],
  "cli/transfer": ["archived-keys"],
  "cli/undo": ["flags"],
  history: ["change-files/index", "change-files/to-change"],
  "history/change-files": ["to-change"],
  codec: ["json/txn-document"],
  "monitor": ["model/index"],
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
      from: { path: applications },
      to: { path: "^src/server/", pathNot: "^src/server/(index|settings)\\.ts$" },
    },
    {
      name: "only-commands-and-past-import-server",
      severity: "error",
      from: { path: "^src/(client|monitor|recorder|cli)/", pathNot: "^src/cli/transfer/" },
      to: { path: "^src/server/" },
    },
    {
      name: "only-commands-and-past-import-archive",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/(cli/(archive|transfer)|commands)/" },
      to: { path: "^src/cli/archive/" },
    },
    {
      name: "only-commands-import-undo-cli",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/(cli/undo|commands)/" },
      to: { path: "^src/cli/undo/" },
    },
    {
      name: "only-commands-and-undo-cli-import-past",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/(cli/(past|transfer|undo)|commands)/" },
      to: { path: "^src/cli/past/" },
    },
    {
      name: "stored-state-is-independent-of-undo",
      comment: "A rule of undo must be free to change without a cluster version. Only the REST API's list of change sets needs undo.",
      severity: "error",
      from: { path: "^src/(server|migrations|codec|tls)/", pathNot: "^src/server/api/http/rest/changes/" },
      to: { path: "^src/undo/" },
    },
    {
      name: "history-api-below-undo-api",
      severity: "error",
      from: { path: "^src/client/history-api/" },
      to: { path: "^src/(client/undo-api|undo)/" },
    },
    {
      name: "only-commands-import-mirror-and-transfer",
      severity: "error",
      from: { path: "^src/(cli/[^/]+|[^/]+)", pathNot: "^src/commands/" },
      to: { path: "^src/cli/(mirror|transfer)/", pathNot: "^src/$1/" },
    },
    {
      name: "only-commands-and-archive-import-doctor",
      comment: "The archive reports its check as findings of doctor.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/(cli/(doctor|archive)|commands)/" },
      to: { path: "^src/cli/doctor/" },
    },
    {
      name: "testing-is-a-separate-entry-point",
      comment: "Only users import metastore-kv/testing, so that importing the client never loads the server.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/testing/" },
      to: { path: "^src/testing/" },
    },
    {
      name: "testing-shares-the-client",
      comment: "The build shares src/index.ts with the client library. Any other path would bundle a second client.",
      severity: "error",
      from: { path: "^src/testing/" },
      to: { path: "^src/(client|monitor|recorder|cli|commands)/" },
    },
    {
      name: "client-below-tools",
      severity: "error",
      from: { path: "^src/client/" },
      to: { path: "^src/(monitor|recorder|cli|commands)/" },
    },
    {
      name: "monitor-below-cli-and-tui",
      severity: "error",
      from: { path: "^src/monitor/" },
      to: { path: "^src/cli/(cli|tui)/" },
    },
    {
      name: "cli-below-plan-runner",
      severity: "error",
      from: { path: "^src/cli/framework/" },
      to: { path: "^src/cli/plans/" },
    },
    {
      name: "tools-below-commands",
      severity: "error",
      from: { path: "^src/cli/" },
      to: { path: "^src/commands/" },
    },
    {
      name: "console-runs-in-a-browser",
      comment: "The web console shares only the API's definitions, text formatting, the rules of undo and the monitor's model.",
      severity: "error",
      from: { path: "^src/web-console/" },
      to: { path: "^src/", pathNot: "^src/(web-console/|history/[^/]+$|kubernetes/|plan/|undo/|lib/(api|text)/|lib/timeline\\.ts|cli/monitor/model/index\\.ts)" },
    },
    {
      name: "no-node-in-the-browser",
      comment: "The web console and the code that it shares may not import Node modules.",
      severity: "error",
      from: { path: "^src/(web-console/|history/[^/]+$|kubernetes/|plan/|undo/|lib/(api|text)/|monitor/model/)" },
      to: { dependencyTypes: ["core"] },
    },
    {
      name: "console-is-a-separate-bundle",
      comment: "The server sends the console's built files and never imports its code.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/web-console/" },
      to: { path: "^src/web-console/|^node_modules/(preact|uplot)/" },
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
