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
  readonly promise: string;
  readonly pattern: RegExp;
  readonly where: (file: string) => boolean;
  /** Whether comments count too. */
  readonly inComments?: boolean;
  /** Files that may, each of which does. */
  readonly except?: readonly string[];
  /** What the pattern catches, and what it must not. */
  readonly caught: readonly string[];
  readonly free: readonly string[];
}

const bans: readonly Ban[] = [
  {
    promise: "takes time only through lib/clock.ts",
    pattern: /\bDate\.now\b|\bnew Date\(\)|\bset(Timeout|Interval|Immediate)\((?!0\))|\bperformance\.now\b/,
    where: inServer,
    caught: ["Date.now()", "new Date()", "setTimeout(f)", "setImmediate(f)", "performance.now()"],
    // A socket's own time-out may be switched off.
    free: ["new Date(wallMs)", "clock.nowMs()", "socket.setTimeoutMs", "socket.setTimeout(0)"],
  },
  {
    promise: "takes randomness only through lib/prng.ts and lib/secret.ts",
    pattern: /\bMath\.random\b|\brandom(Bytes|Int|UUID)\b|\bgetRandomValues\b/,
    where: everywhere,
    // lib/secure-random.ts is the place for it. The client's pause is jitter between computers: no simulation repeats it.
    except: ["src/lib/secure-random.ts", "src/client/transport/backoff.ts"],
    caught: ["Math.random()", "crypto.randomBytes(4)", "randomUUID()"],
    free: ["prng.below(6)"],
  },
  {
    promise: "ends the process only in bin/",
    pattern: /\bprocess\.(exit|abort)\(/,
    where: everywhere,
    caught: ["process.exit(1)", "process.abort()"],
    free: ["process.exitCode = 1", "process.on('exit', f)"],
  },
  {
    promise: "prints through the logger or the CLI's output, never through console",
    // Calls, not names: a module may be called log-console.ts.
    pattern: /(?<![-\w.])console\s*[.[]/,
    where: everywhere,
    caught: ["console.log(1)", "  console.error(e)"],
    free: ['from "./log-console.ts"', 'format === "console"'],
  },
  {
    promise: "gives every value a type",
    pattern: /\bas any\b|(:|<|\|) ?any\b/,
    where: everywhere,
    caught: ["x as any", "x: any", "Array<any>", "string | any"],
    free: ["as many", "x: anything"],
  },
  {
    promise: "has every type checked",
    pattern: /@ts-(ignore|expect-error|nocheck)/,
    where: everywhere,
    inComments: true,
    caught: ["// @ts-ignore", "// @ts-expect-error why"],
    free: ["// @see"],
  },
  {
    promise: "escapes what is not ASCII in a regular expression: the program is read as Latin-1",
    pattern: /\/[^/\n]*[^\p{ASCII}][^/\n]*\/[a-z]*[.,;)\]]/u,
    where: everywhere,
    caught: ["/^\\d(us|µs)$/.test(text)"],
    free: ['"…"', "/\\u00b5s/.test(text)"],
  },
  {
    promise: "has no leftover notes",
    pattern: /\b(FIXME|TODO|XXX)\b/,
    where: everywhere,
    inComments: true,
    caught: ["// TODO: later", "FIXME"],
    free: ["todos"],
  },
  {
    promise: "waits for nothing in raft and state",
    pattern: /\bawait\b|\basync\b|\bPromise\b/,
    where: (file) => /^src\/server\/(raft|state)\//.test(file),
    caught: ["await x", "async () => 1", "new Promise(f)"],
    free: ["awaiting"],
  },
];

/** The file without comments: prose may name what code may not. Text after code on a line counts as code. */
function code(file: string): string {
  return text
    .get(file)!
    .replaceAll(/^\s*\/\*[\s\S]*?\*\//gm, "")
    .replaceAll(/^\s*\/\/.*$/gm, "");
}

describe("The house", () => {
  for (const { promise, pattern, where, inComments, except = [], caught, free } of bans) {
    it(promise, () => {
      for (const sample of caught) assert.match(sample, pattern);
      for (const sample of free) assert.doesNotMatch(sample, pattern);
      const shown = (file: string): string => (inComments === true ? text.get(file)! : code(file));
      const found = sources.filter((file) => where(file) && pattern.test(shown(file)));
      assert.deepEqual(
        found.filter((file) => !except.includes(file)),
        [],
      );
      for (const file of except) assert.ok(found.includes(file), `${file} needs no exception`);
    });
  }

  it("has a door in every server folder, and a DESIGN.md in the larger ones", () => {
    // A folder of other folders (api) has its door too; those inside it are its own affair.
    const folders = readdirSync(join(root, "src/server"), { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => `src/server/${entry.name}`);
    assert.ok(folders.length >= 7);
    for (const folder of folders) {
      assert.ok(existsSync(join(root, folder, "index.ts")), `${folder} has no door`);
      const count = readdirSync(join(root, folder)).filter(
        (name) => name.endsWith(".ts") && name !== "index.ts",
      ).length;
      if (count > 3) assert.ok(existsSync(join(root, folder, "DESIGN.md")), `${folder} has no DESIGN.md`);
    }
  });

  it("tests every server file at the mirrored path, or says why not", () => {
    // Types, doors and files whose behaviour a neighbour's test covers whole.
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

  it("has no function of src/server longer than a screen without saying why", function () {
    this.timeout(20_000);
    const longer = ["f(() => {", ...Array.from({ length: SCREEN_LINES - 1 }, () => "  g();"), "});"];
    assert.deepEqual(longFunctionsOf(longer.join("\n")), [
      { line: 1, length: SCREEN_LINES + 1, isExplained: false },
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
          ...(reasons > long.length - unexplained.length ? [`${file} explains what is not long`] : []),
        ];
      });
    assert.deepEqual(wrong, []);
  });

  it("exceeds every limit in some test, and names it there", () => {
    const all = tests.map((file) => readFileSync(join(root, file), "utf8")).join("\n");
    // The value itself or the title of a test: an option of the same name does not count.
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

  it("names no machine path and no registry host", () => {
    const tracked = execFileSync("git", ["ls-files"], { cwd: root, encoding: "utf8" }).trim().split("\n");
    const pattern = new RegExp(["/work", "/main|registry\\.npm", "js\\.org"].join(""));
    const named = tracked.filter(
      (file) => existsSync(join(root, file)) && pattern.test(readFileSync(join(root, file), "utf8")),
    );
    assert.deepEqual(named, []);
  });

  it("has a layer check that catches an upward import and a cycle", function () {
    this.timeout(60_000);
    // The probe has a project of its own, because other tests read src/ at the same time.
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
        return output.includes("no-up-from-lib") && output.includes("no-circular");
      });
    } finally {
      rmSync(project, { recursive: true, force: true });
    }
  });
});

/** What a function may have from its first to its last line. */
const SCREEN_LINES = 55;
/** Begins the reason of one that has more, in a comment right above it. */
const LONG_REASON = "Long: ";

/** Functions that are longer than a screen. */
function longFunctionsOf(source: string): { line: number; length: number; isExplained: boolean }[] {
  const lines = source.split("\n");
  if (lines.length <= SCREEN_LINES) return [];
  const file = ts.createSourceFile("a.ts", source, {
    languageVersion: ts.ScriptTarget.Latest,
    // The comments are read here, line by line.
    jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
  });
  const found: ReturnType<typeof longFunctionsOf> = [];
  const visit = (node: ts.Node): void => {
    const first = file.getLineAndCharacterOfPosition(node.getStart(file)).line;
    const length = file.getLineAndCharacterOfPosition(node.end).line - first + 1;
    // Nothing within it can be longer.
    if (length <= SCREEN_LINES) return;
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

/** Whether loading `from` loads `target`: follows the import and export statements of both trees. */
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

/** Files without a test of their own, and the test that covers what they do. */
const coveredElsewhere: Record<string, string> = {
  // Types alone, or a table of them.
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
  "src/server/api/http/gateway/gateway-call.ts": "test/unit/server/api/http/gateway/gateway.test.ts",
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
  // A backup's formats, each seen through a whole backup, and what is said when one is damaged.
  "src/server/backup/backup-file.ts": "test/unit/server/backup/save.test.ts",
  "src/server/state/backup-metadata.ts": "test/unit/server/backup/reader.test.ts",
  "src/server/backup/chunk-stats.ts": "test/unit/server/backup/reader.test.ts",
  "src/server/backup/chunk-source.ts": "test/unit/server/backup/reader.test.ts",
  "src/server/backup/digest-check.ts": "test/unit/server/backup/save.test.ts",
  "src/server/backup/etcd-source.ts": "test/unit/server/backup/reader.test.ts",
  "src/server/backup-format/bolt/elements.ts": "test/unit/server/backup-format/bolt/reader.test.ts",
  "src/server/backup-format/bolt/layout.ts": "test/unit/server/backup-format/bolt/reader.test.ts",
  "src/server/backup-format/bolt/page-run.ts": "test/unit/server/backup-format/bolt/writer.test.ts",
  "src/server/backup-format/etcd/schema.ts": "test/unit/server/backup-format/etcd/writer.test.ts",
  "src/server/state/command.ts": "test/unit/server/state/command-codec.test.ts",
  "src/server/storage/disk/database.ts": "test/contract/disk-database.test.ts",
  "src/server/storage/engine.ts": "test/unit/server/storage/memory-engine.test.ts",
  // The disk engine in parts: the law of engines runs over them all, written all the time and not at all.
  "src/server/mvcc/txn/txn-prefetch.ts": "test/unit/server/mvcc/store.property.test.ts",
  "src/server/storage/disk/record-store.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/disk/history-cursor.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/disk/layer.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/disk/layout.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/member-paths.ts": "test/unit/server/storage/data-dir.test.ts",
  "src/server/storage/record-cost.ts": "test/unit/server/storage/memory-engine.test.ts",
  "src/server/storage/disk/loaded-reads.ts": "test/unit/server/storage/disk/engine.test.ts",
  "src/server/storage/wal/types.ts": "test/unit/server/storage/wal/wal.test.ts",
  // A member put together, and a door that all services share: seen through the whole.
  "src/server/api/operations.ts": "test/unit/server/api/services/kv/kv-service.test.ts",
  "src/server/node/leader/leader-operations.ts": "test/unit/server/node/node-peers.test.ts",
  "src/server/runtime/http-handlers.ts": "test/unit/server/runtime/listeners.test.ts",
  "src/server/runtime/background-tasks.ts": "test/unit/server/server.test.ts",
  "src/server/bootstrap/create-node.ts": "test/unit/server/server.test.ts",
  "src/server/storage/disk/rocks/rocks-copy.ts": "test/unit/server/backup/offline-backup.test.ts",
  "src/server/bootstrap/open-member.ts": "test/unit/server/server.test.ts",
  "src/server/bootstrap/start-context.ts": "test/unit/server/server.test.ts",
  // The rules of the Raft core, seen through a member that others send to, and through traces of several.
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
  "src/server/raft/tracker/tracker.ts": `${raftTests}/membership.test.ts`,
  // The layouts of a log, as one: what is written is what is read, and nothing else is taken for it.
  "src/server/storage/wal/format/frame-builder.ts": "test/unit/server/storage/wal/format/frame.test.ts",
  "src/server/storage/wal/read.ts": "test/unit/server/wal-dump.test.ts",
  "src/server/storage/wal/format/record.ts": "test/unit/server/storage/wal/format/frame.test.ts",
  "src/server/storage/wal/scan.ts": "test/unit/server/storage/wal/format/frame.test.ts",
  "src/server/storage/wal/format/segment.ts": "test/unit/server/storage/wal/format/frame.test.ts",
  // Opening, repairing and writing a log are seen through the log.
  "src/server/storage/wal/segment-writer.ts": "test/unit/server/storage/wal/wal.test.ts",
  "src/server/storage/wal/open.ts": "test/unit/server/storage/wal/replay.test.ts",
  "src/server/storage/wal/recovery.ts": "test/unit/server/storage/wal/damage.test.ts",
  "src/server/storage/snapshot/file.ts": "test/unit/server/storage/snapshot/store.test.ts",
  // The parts of a transport, over real connections; what is HTTP/2 in it, frame by frame.
  "src/server/api/grpc/http2/frames.ts": "test/unit/server/api/grpc/http2/connection.test.ts",
  "src/server/api/grpc/grpc-call.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/grpc/rejected-call.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/grpc/stream-call.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/grpc/unary-call.ts": "test/unit/server/api/grpc/grpc-server.test.ts",
  "src/server/api/grpc/http2/stream.ts": "test/unit/server/api/grpc/http2/connection.test.ts",
  // One call of a service.
  "src/server/api/services/lease/keep-alive.ts": "test/unit/server/api/services/lease/lease-service.test.ts",
  "src/server/api/services/kv/kv-reads.ts": "test/unit/server/api/services/kv/kv-service.test.ts",
  "src/server/api/services/shared/wait-writable.ts": "test/unit/server/api/services/kv/range-stream.test.ts",
  "src/server/api/services/watch/watch-response.ts":
    "test/unit/server/api/services/watch/watch-service.test.ts",
};
