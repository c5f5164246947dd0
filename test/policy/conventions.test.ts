import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, normalize, relative } from "node:path";
import { fileURLToPath } from "node:url";
import ts from "typescript";
import { limits } from "../../src/lib/limits.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

function filesBelow(folder: string, ending: RegExp): string[] {
  return readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && ending.test(entry.name))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)));
}

const sources = filesBelow("src", /\.tsx?$/);
const tests = filesBelow("test", /\.ts$/);
const text = new Map(sources.map((file) => [file, readFileSync(join(root, file), "utf8")]));

const inServer = (file: string): boolean => file.startsWith("src/server/") || file.startsWith("src/codec/");
const everywhere = (): boolean => true;

interface Ban {
  readonly title: string;
  readonly pattern: RegExp;
  readonly appliesTo: (file: string) => boolean;
  /** Whether the pattern is also banned in comments. */
  readonly inComments?: boolean;
  /**
   * Files that are exempt from the ban. Each must contain the pattern, so that stale exemptions are noticed.
   */
  readonly except?: readonly string[];
  /** Examples that the pattern must match, and examples that it must not match. */
  readonly matches: readonly string[];
  readonly nonMatches: readonly string[];
}

const bans: readonly Ban[] = [
  {
    title: "reads the time in the server only through lib/clock.ts",
    pattern: /\bDate\.now\b|\bnew Date\(\)|\bset(Timeout|Interval|Immediate)\((?!0\))|\bperformance\.now\b/,
    appliesTo: inServer,
    matches: ["Date.now()", "new Date()", "setTimeout(f)", "setImmediate(f)", "performance.now()"],
    // Disabling a socket's own timeout is allowed.
    nonMatches: ["new Date(wallMs)", "clock.nowMs()", "socket.setTimeoutMs", "socket.setTimeout(0)"],
  },
  {
    title:
      "gets randomness only through lib/prng.ts and lib/secure-random.ts, except for the client's retry delays",
    pattern: /\bMath\.random\b|\brandom(Bytes|Int|UUID)\b|\bgetRandomValues\b/,
    appliesTo: everywhere,
    // The client's backoff jitter is exempt, because the simulator does not run the client.
    except: ["src/lib/secure-random.ts", "src/client/transport/backoff.ts"],
    matches: ["Math.random()", "crypto.randomBytes(4)", "randomUUID()"],
    nonMatches: ["prng.below(6)"],
  },
  {
    title: "exits the process only in bin/",
    pattern: /\bprocess\.(exit|abort)\(/,
    appliesTo: everywhere,
    matches: ["process.exit(1)", "process.abort()"],
    nonMatches: ["process.exitCode = 1", "process.on('exit', f)"],
  },
  {
    title: "prints through the logger or the CLI's output, never through console",
    // The pattern matches uses of the global, not the word in a file name.
    pattern: /(?<![-\w.])console\s*[.[]/,
    appliesTo: everywhere,
    matches: ["console.log(1)", "  console.error(e)"],
    nonMatches: ['from "./log-console.ts"', 'format === "console"'],
  },
  {
    title: "does not use the type any",
    pattern: /\bas any\b|(:|<|\|) ?any\b(?! [a-z])/,
    appliesTo: everywhere,
    matches: ["x as any", "x: any", "Array<any>", "string | any"],
    nonMatches: ["as many", "x: anything", "open: any client"],
  },
  {
    title: "does not suppress type errors",
    pattern: /@ts-(ignore|expect-error|nocheck)/,
    appliesTo: everywhere,
    inComments: true,
    matches: ["// @ts-ignore", "// @ts-expect-error why"],
    nonMatches: ["// @see"],
  },
  {
    title: "escapes non-ASCII characters in regular expressions, because the bundle is read as Latin-1",
    pattern: /\/[^/\n]*[^\p{ASCII}][^/\n]*\/[a-z]*[.,;)\]]/u,
    appliesTo: everywhere,
    matches: ["/^\\d(us|µs)$/.test(text)"],
    nonMatches: ['"…"', "/\\u00b5s/.test(text)"],
  },
  {
    title: "has no TODO, FIXME or XXX markers",
    pattern: /\b(FIXME|TODO|XXX)\b/,
    appliesTo: everywhere,
    inComments: true,
    matches: ["// TODO: later", "FIXME"],
    nonMatches: ["todos"],
  },
  {
    title: "uses no promises in src/server/raft and src/server/state",
    pattern: /\bawait\b|\basync\b|\bPromise\b/,
    appliesTo: (file) => /^src\/server\/(raft|state)\//.test(file),
    matches: ["await x", "async () => 1", "new Promise(f)"],
    nonMatches: ["awaiting"],
  },
];

/** Returns the text of a file without its import paths and whole-line comments, which may mention banned names. */
function code(file: string): string {
  return text
    .get(file)!
    .replaceAll(/^\s*\/\*[\s\S]*?\*\//gm, "")
    .replaceAll(/^\s*\/\/.*$/gm, "")
    .replaceAll(/ from "[^"]+";$/gm, "");
}

describe("The source code", () => {
  for (const { title, pattern, appliesTo, inComments, except = [], matches, nonMatches } of bans) {
    it(title, () => {
      for (const sample of matches) assert.match(sample, pattern);
      for (const sample of nonMatches) assert.doesNotMatch(sample, pattern);
      const shown = (file: string): string => (inComments === true ? text.get(file)! : code(file));
      const found = sources.filter((file) => appliesTo(file) && pattern.test(shown(file)));
      assert.deepEqual(
        found.filter((file) => !except.includes(file)),
        [],
      );
      for (const file of except) assert.ok(found.includes(file), `${file} needs no exception`);
    });
  }

  it("has an index.ts in every server module, and a DESIGN.md if the module's top folder has more than three other .ts files", () => {
    // The subfolders of a module are private, so they need neither file.
    const folders = readdirSync(join(root, "src/server"), { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => `src/server/${entry.name}`);
    assert.ok(folders.length >= 7);
    for (const folder of folders) {
      assert.ok(existsSync(join(root, folder, "index.ts")), `${folder} has no index.ts`);
      const count = readdirSync(join(root, folder)).filter(
        (name) => name.endsWith(".ts") && name !== "index.ts",
      ).length;
      if (count > 3) assert.ok(existsSync(join(root, folder, "DESIGN.md")), `${folder} has no DESIGN.md`);
    }
  });

  it("has a unit test for every server file except index.ts, types.ts and files listed as covered by another test", () => {
    // Entry points and files that contain only types need no test.
    const covered = new Map<string, string>(Object.entries(coveredElsewhere));
    const missing = sources.filter((file) => {
      if (!file.startsWith("src/server/") || /\/(index|types)\.ts$/.test(file) || covered.has(file))
        return false;
      return !tests.includes(file.replace(/^src\//, "test/unit/").replace(/\.ts$/, ".test.ts"));
    });
    assert.deepEqual(missing, []);
    for (const [file, by] of covered) {
      assert.ok(sources.includes(file), `${file} is listed but does not exist`);
      assert.ok(tests.includes(by), `${file} is said to be covered by ${by}, which does not exist`);
      assert.ok(isReachedFrom(by, file), `${file} is said to be covered by ${by}, which never loads it`);
      const own = file.replace(/^src\//, "test/unit/").replace(/\.ts$/, ".test.ts");
      assert.ok(!tests.includes(own), `${file} is listed but has a test of its own`);
    }
  });

  it("has no function in src/server with more than 55 lines, unless a comment gives the reason", function () {
    this.timeout(20_000);
    const longer = ["f(() => {", ...Array.from({ length: FUNCTION_LINES_MAX - 1 }, () => "  g();"), "});"];
    assert.deepEqual(longFunctionsOf(longer.join("\n")), [
      { line: 1, length: FUNCTION_LINES_MAX + 1, isExplained: false },
    ]);
    assert.deepEqual(longFunctionsOf(longer.toSpliced(1, 1).join("\n")), []);
    assert.equal(longFunctionsOf(["/** Long: a table. */", ...longer].join("\n"))[0]?.isExplained, true);
    const wrong = sources
      .filter((file) => file.startsWith("src/server/"))
      .flatMap((file) => {
        const long = longFunctionsOf(text.get(file)!);
        const unexplained = long.filter(({ isExplained }) => !isExplained);
        const reasons = text.get(file)!.split(LONG_REASON).length - 1;
        return [
          ...unexplained.map(({ line, length }) => `${file}:${line} has ${length} lines`),
          ...(reasons > long.length - unexplained.length
            ? [`${file} has a "Long:" comment on a short function`]
            : []),
        ];
      });
    assert.deepEqual(wrong, []);
  });

  it("has a test that refers to every limit in lib/limits.ts", () => {
    const all = tests.map((file) => readFileSync(join(root, file), "utf8")).join("\n");
    // A test must use the limit's value or name it in its title. An option with the same name does not count.
    const isNamed = (name: string) =>
      new RegExp(`\\blimits\\.${name}\\b|\\bit\\([^\\n]*\\b${name}\\b`).test(all);
    assert.deepEqual(
      Object.keys(limits).filter((name) => !isNamed(name)),
      [],
    );
  });

  it("skips tests only through the helper that prints the reason", () => {
    const bareSkip = /\b(this|test|context|it|describe)\.skip\b/;
    const offenders = tests.filter((file) => bareSkip.test(readFileSync(join(root, file), "utf8")));
    assert.deepEqual(offenders, ["test/support/harness/skip.ts"]);
  });

  it("contains neither the path of the development checkout nor the host name of the npm registry", () => {
    const tracked = execFileSync("git", ["ls-files"], { cwd: root, encoding: "utf8" }).trim().split("\n");
    const pattern = new RegExp(["/work", "/main|registry\\.npm", "js\\.org"].join(""));
    const named = tracked.filter(
      (file) => existsSync(join(root, file)) && pattern.test(readFileSync(join(root, file), "utf8")),
    );
    assert.deepEqual(named, []);
  });

  it("is checked by lint rules that reject import cycles and imports of src/server by src/lib", function () {
    this.timeout(60_000);
    // The violations go into a temporary project, because other tests read src/ concurrently.
    const project = mkdtempSync(join(tmpdir(), "metastore-layers-"));
    const probe = join(project, "src/lib/probe");
    try {
      mkdirSync(probe, { recursive: true });
      mkdirSync(join(project, "src/server/raft"), { recursive: true });
      writeFileSync(join(project, "src/server/raft/index.ts"), "export type Entry = number;\n");
      writeFileSync(join(project, "tsconfig.json"), "{}");
      const program = join(root, "node_modules/.bin/depcruise");
      writeFileSync(
        join(probe, "up.ts"),
        'import type { Entry } from "../../server/raft/index.ts";\nexport type Up = Entry;\n',
      );
      writeFileSync(join(probe, "a.ts"), 'import { b } from "./b.ts";\nexport const a = () => b;\n');
      writeFileSync(join(probe, "b.ts"), 'import { a } from "./a.ts";\nexport const b = () => a;\n');
      const run = () =>
        execFileSync(program, ["src/lib", "--config", join(root, ".dependency-cruiser.cjs")], {
          cwd: project,
          stdio: "pipe",
        });
      assert.throws(run, (error: { stdout?: Buffer }) => {
        const output = String(error.stdout);
        return output.includes("lib-imports-lower-layers") && output.includes("no-circular");
      });
    } finally {
      rmSync(project, { recursive: true, force: true });
    }
  });
});

/** Maximum length of a function, in lines. */
const FUNCTION_LINES_MAX = 55;
/** The prefix of the comment sentence that justifies a longer function. */
const LONG_REASON = "Long: ";

/** Returns the functions in `source` that exceed the maximum length. */
function longFunctionsOf(source: string): { line: number; length: number; isExplained: boolean }[] {
  const lines = source.split("\n");
  if (lines.length <= FUNCTION_LINES_MAX) return [];
  const file = ts.createSourceFile("a.ts", source, {
    languageVersion: ts.ScriptTarget.Latest,
    // JSDoc parsing is not needed, because comments are matched as text below.
    jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
  });
  const found: ReturnType<typeof longFunctionsOf> = [];
  const visit = (node: ts.Node): void => {
    const first = file.getLineAndCharacterOfPosition(node.getStart(file)).line;
    const length = file.getLineAndCharacterOfPosition(node.end).line - first + 1;
    // The children of a short node cannot be long.
    if (length <= FUNCTION_LINES_MAX) return;
    if (ts.isFunctionLike(node) && "body" in node && node.body !== undefined) {
      let above = first;
      while (/^\s*(\/\/|\/?\*)/.test(lines[above - 1] ?? "")) above--;
      found.push({
        line: first + 1,
        length,
        isExplained: lines.slice(above, first).some((comment) => comment.includes(LONG_REASON)),
      });
    }
    ts.forEachChild(node, visit);
  };
  visit(file);
  return found;
}

/** Returns whether the file `from` imports `target`, directly or indirectly. */
function isReachedFrom(from: string, target: string): boolean {
  const seen = new Set<string>();
  const waiting = [from];
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    if (seen.has(file) || !existsSync(join(root, file))) continue;
    seen.add(file);
    const content = text.get(file) ?? readFileSync(join(root, file), "utf8");
    for (const [, path = ""] of content.matchAll(/(?:from|import) "(\.[^"]+)"/g)) {
      waiting.push(normalize(join(dirname(file), path)));
    }
  }
  return seen.has(target);
}

const raftTests = "test/unit/server/raft";

/** Maps each server file that has no unit test of its own to the test that covers it. */
const coveredElsewhere: Record<string, string> = {
  // These files hold types or helpers that are tested through the code that uses them.
  "src/server/node/node-options.ts": "test/unit/server/node/node.test.ts",
  "src/server/node/node-parts.ts": "test/unit/server/node/node.test.ts",
  "src/server/node/startup.ts": "test/unit/server/node/node.test.ts",
  "src/server/node/peer-handler.ts": "test/unit/server/node/node-peers.test.ts",
  "src/server/api/transport/transport.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/credentials/credentials.ts": "test/unit/server/api/services/auth-service.test.ts",
  "src/server/api/credentials/jwt-tokens.ts": "test/unit/server/api/credentials/tokens.test.ts",
  "src/server/api/credentials/simple-tokens.ts": "test/unit/server/api/credentials/tokens.test.ts",
  "src/server/api/transport/bind.ts": "test/unit/server/api/transport/startup-listener.test.ts",
  "src/server/backup/etcdutl-directory.ts": "test/unit/server/backup/import-etcd-directory.test.ts",
  "src/server/backup-format/etcd/restored-log.ts": "test/unit/server/backup/import-etcd-directory.test.ts",
  "src/server/storage/etcd-files.ts": "test/unit/server/backup/import-etcd-directory.test.ts",
  "src/server/backup-format/etcd/auth.ts": "test/unit/server/backup-format/etcd/writer.test.ts",
  "src/server/auth/auth-change.ts": "test/unit/server/state/command-codec.test.ts",
  "src/server/auth/auth-records.ts": "test/unit/server/auth/auth-store.test.ts",
  "src/server/api/dispatch/audit-entry.ts": "test/unit/server/api/dispatch/audit.test.ts",
  "src/server/api/http/rest/route.ts": "test/unit/server/api/http/rest/rest-api.test.ts",
  "src/server/api/http/rest/routes.ts": "test/unit/server/api/http/rest/openapi.test.ts",
  "src/server/api/http/gateway/gateway-call.ts": "test/unit/server/api/http/gateway/gateway.test.ts",
  "src/server/api/http/rest/watch/event-stream.ts":
    "test/unit/server/api/http/rest/watch/watch-routes.test.ts",
  "src/server/api/http/rest/watch/local-call.ts": "test/unit/server/api/http/rest/watch/watch-routes.test.ts",
  "src/server/api/http/gateway/gateway-stream.ts": "test/unit/server/api/http/gateway/gateway.test.ts",
  "src/server/api/services/concurrency/wait-queue.ts":
    "test/unit/server/api/services/concurrency/lock-service.test.ts",
  "src/server/api/services/concurrency/event-reader.ts":
    "test/unit/server/api/services/concurrency/election-service.test.ts",
  "src/server/api/services/shared/chunked-encoder.ts":
    "test/unit/server/api/services/kv/range-encoder.test.ts",
  "src/server/api/services/maintenance/backup-buffer.ts":
    "test/unit/server/api/services/maintenance/snapshot-stream.test.ts",
  "src/server/api/services/shared/spill-files.ts":
    "test/unit/server/api/services/maintenance/snapshot-stream.test.ts",
  "src/server/api/services/shared/service-context.ts": "test/unit/server/api/services/kv/kv-service.test.ts",
  // The backup formats are tested by writing and reading whole backups.
  "src/server/backup/backup-file.ts": "test/unit/server/backup/save.test.ts",
  "src/server/backup/chunk-stats.ts": "test/unit/server/backup/reader.test.ts",
  "src/server/backup/chunk-source.ts": "test/unit/server/backup/reader.test.ts",
  "src/server/backup/digest-check.ts": "test/unit/server/backup/save.test.ts",
  "src/server/backup/hashed-file.ts": "test/unit/server/backup/restore.test.ts",
  "src/server/backup/etcd-source.ts": "test/unit/server/backup/reader.test.ts",
  "src/server/backup-format/bolt/elements.ts": "test/unit/server/backup-format/bolt/reader.test.ts",
  "src/server/backup-format/bolt/layout.ts": "test/unit/server/backup-format/bolt/reader.test.ts",
  "src/server/backup-format/bolt/page-run.ts": "test/unit/server/backup-format/bolt/writer.test.ts",
  "src/server/backup-format/etcd/schema.ts": "test/unit/server/backup-format/etcd/writer.test.ts",
  "src/server/state/command.ts": "test/unit/server/state/command-codec.test.ts",
  "src/server/storage/disk/database.ts": "test/contract/disk-database.test.ts",
  "src/server/storage/engine.ts": "test/unit/server/storage/memory-engine.test.ts",
  // The parts of the disk engine are tested through the engine's contract suite.
  "src/server/mvcc/txn/txn-prefetch.ts": "test/unit/server/mvcc/store.property.test.ts",
  "src/server/storage/disk/flush-encoding.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/recovery-hint.ts": "test/unit/server/storage/data-dir.test.ts",
  "src/server/mvcc/range/last-change.ts": "test/unit/server/mvcc/store.test.ts",
  "src/server/mvcc/lease-attachments.ts": "test/unit/server/mvcc/store.test.ts",
  "src/server/mvcc/store-snapshot.ts": "test/unit/server/mvcc/store.test.ts",
  "src/server/mvcc/store-hasher.ts": "test/unit/server/mvcc/hash.test.ts",
  "src/server/storage/disk/rocks/rocks-binding.ts":
    "test/unit/server/storage/disk/rocks/rocks-database.test.ts",
  "src/server/storage/disk/rocks/rocks-iterator.ts":
    "test/unit/server/storage/disk/rocks/rocks-database.test.ts",
  "src/server/storage/disk/record-store.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/disk/layer.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/disk/layout.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/member-paths.ts": "test/unit/server/storage/data-dir.test.ts",
  "src/server/storage/record-cost.ts": "test/unit/server/storage/memory-engine.test.ts",
  "src/server/storage/disk/loaded-reads.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/config/sections/logging.ts": "test/unit/server/config/config.test.ts",
  "src/server/storage/wal/types.ts": "test/unit/server/storage/wal/wal.test.ts",
  "src/server/api/http/rest/cluster/sample-schema.ts":
    "test/unit/server/api/http/rest/cluster/status-collector.test.ts",
  // These files wire a member together, and are tested through the assembled member.
  "src/server/api/operations.ts": "test/unit/server/api/services/kv/kv-service.test.ts",
  "src/server/node/leader/leader-operations.ts": "test/unit/server/node/node-peers.test.ts",
  "src/server/config/flags/consensus.ts": "test/unit/server/config/flags/flags.test.ts",
  "src/server/config/flags/discovery.ts": "test/unit/server/config/flags/flags.test.ts",
  "src/server/config/flags/limits.ts": "test/unit/server/config/flags/flags.test.ts",
  "src/server/config/flags/logging.ts": "test/unit/server/config/flags/flags.test.ts",
  "src/server/config/flags/member.ts": "test/unit/server/config/flags/flags.test.ts",
  "src/server/config/flags/security.ts": "test/unit/server/config/flags/flags.test.ts",
  "src/server/config/flags/short.ts": "test/unit/server/config/flags/flags.test.ts",
  "src/server/config/flags/tls.ts": "test/unit/server/config/flags/flags.test.ts",
  "src/server/runtime/http-handlers.ts": "test/unit/server/runtime/listeners.test.ts",
  "src/server/runtime/background-tasks.ts": "test/unit/server/server.test.ts",
  "src/server/bootstrap/create-node.ts": "test/unit/server/server.test.ts",
  "src/server/storage/disk/rocks/rocks-copy.ts": "test/unit/server/backup/offline-backup.test.ts",
  "src/server/bootstrap/open-member.ts": "test/unit/server/server.test.ts",
  "src/server/bootstrap/start-context.ts": "test/unit/server/server.test.ts",
  // The Raft protocol is tested through a whole Raft node and through traces of several nodes.
  "src/server/raft/protocol/append.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/protocol/candidate.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/describe.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/protocol/election.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/protocol/follower.ts": `${raftTests}/raft.test.ts`,
  "src/server/raft/protocol/leader.ts": `${raftTests}/raft.test.ts`,
  "src/server/raft/messages.ts": `${raftTests}/raft.test.ts`,
  "src/server/raft/protocol/proposals.ts": `${raftTests}/raft.test.ts`,
  "src/server/raft/logger.ts": `${raftTests}/config.test.ts`,
  "src/server/raft/protocol/read-rounds.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/protocol/reads.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/protocol/reconfiguration.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/protocol/replication.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/protocol/roles.ts": `${raftTests}/raft.test.ts`,
  "src/server/raft/protocol/snapshots.ts": `${raftTests}/traces.test.ts`,
  "src/server/raft/state.ts": `${raftTests}/raft.test.ts`,
  "src/server/raft/status.ts": `${raftTests}/raft.test.ts`,
  "src/server/raft/tracker/tracker.ts": `${raftTests}/confchange/changer.test.ts`,
  // The WAL's formats are tested together, by writing and reading frames.
  "src/server/storage/wal/format/frame-builder.ts": "test/unit/server/storage/wal/format/frame.test.ts",
  "src/server/storage/wal/read.ts": "test/unit/server/wal-dump.test.ts",
  "src/server/storage/wal/format/record.ts": "test/unit/server/storage/wal/format/frame.test.ts",
  "src/server/storage/wal/scan.ts": "test/unit/server/storage/wal/format/frame.test.ts",
  "src/server/storage/wal/format/segment.ts": "test/unit/server/storage/wal/format/frame.test.ts",
  // Opening, repairing and writing segments are tested through the WAL.
  "src/server/storage/wal/segment-writer.ts": "test/unit/server/storage/wal/wal.test.ts",
  "src/server/storage/wal/open.ts": "test/unit/server/storage/wal/replay.test.ts",
  "src/server/storage/wal/recovery.ts": "test/unit/server/storage/wal/corruption.test.ts",
  "src/server/storage/snapshot/file.ts": "test/unit/server/storage/snapshot/store.test.ts",
  // The parts of the gRPC server are tested over real connections.
  "src/server/api/grpc/http2/frames.ts": "test/unit/server/api/grpc/http2/connection.test.ts",
  "src/server/api/grpc/grpc-call.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/grpc/rejected-call.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/grpc/stream-call.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/grpc/unary-call.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/grpc/http2/stream.ts": "test/unit/server/api/grpc/http2/connection.test.ts",
  // These files implement one RPC each, and are tested through their service.
  "src/server/api/services/lease/keep-alive.ts": "test/unit/server/api/services/lease/lease-service.test.ts",
  "src/server/api/services/shared/wait-writable.ts": "test/unit/server/api/services/kv/range-stream.test.ts",
  "src/server/api/services/watch/watch-response.ts":
    "test/unit/server/api/services/watch/watch-service.test.ts",
};
