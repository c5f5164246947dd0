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
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));

function filesBelow(folder: string, ending: RegExp): string[] {
  return readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && ending.test(entry.name))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)).replaceAll("\\", "/"));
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
    title:
      "passes every server that it creates to guardServer, so that an exception closes only one connection",
    pattern: /\bcreate(Secure|Tls|Tcp|Http|Http2)?Server\(/,
    appliesTo: (file) => !text.get(file)?.includes("guardServer("),
    // These serve no clients or peers of a production member.
    except: [
      "src/lib/fs/file-lock.ts",
      "src/cli/playground/member-ports.ts",
      "src/server/failpoints/failpoint-server.ts",
      "src/server/runtime/preflight.ts",
      "src/testing/proxy.ts",
    ],
    matches: ["createServer(options)", "createTlsServer({"],
    nonMatches: ["createServerLog(options)"],
  },
  {
    title:
      "uses private interfaces of Node only in lib/node-internals.ts, which probes them and has fallbacks",
    // The excluded names belong to grpc-js and oclif, which are pinned and bundled, and to DNS SRV records.
    pattern:
      /\._(?!isSecure|createSecureConnector|run\b|tcp\b)[a-z]|\b_[a-z]\w*\?:|node:_|process\.binding|owner_symbol|httpAllowHalfOpen|readableBuffer/,
    appliesTo: everywhere,
    except: ["src/lib/node-internals.ts"],
    matches: ["socket._handle", "as { _parent?: Socket }", 'getBuiltinModule("node:_http_common")'],
    nonMatches: ["credentials._isSecure()", "(_req: Request)", "override _read(): void"],
  },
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
      "gets randomness only through lib/prng.ts and lib/secure-random.ts, except for the client's retry delays and operation IDs",
    pattern: /\bMath\.random\b|\brandom(Bytes|Int|UUID)\b|\bgetRandomValues\b/,
    appliesTo: everywhere,
    // The client's backoff jitter is exempt, because the simulator does not run the client.
    // Operation IDs are made only by clients too, and in a browser, which cannot import node:crypto.
    except: ["src/lib/secure-random.ts", "src/client/transport/backoff.ts", "src/history/operation-id.ts"],
    matches: ["Math.random()", "crypto.randomBytes(4)", "randomUUID()"],
    nonMatches: ["prng.below(6)"],
  },
  {
    title:
      "reads a cluster's credentials from the environment only in the resolver and in the client library",
    pattern:
      /\benvironmentSetting\((?!\w+, "ENDPOINTS"\))|[.["](METASTORE|ETCDCTL)_(CACERT|CERT|KEY|USER|PASSWORD|ARCHIVE|IDENTITY)("\]|\b(?![ "]))/,
    appliesTo: (file) => file !== "src/lib/settings.ts",
    except: ["src/cli/framework/contexts/selection.ts", "src/client/client.ts"],
    matches: ['environmentSetting(variables, "USER")', 'env["METASTORE_PASSWORD"]', "env.ETCDCTL_CERT;"],
    nonMatches: ['environmentSetting(variables, "ENDPOINTS")', '"set METASTORE_PASSWORD"'],
  },
  {
    title:
      "gives commands the client's connect() only through ConnectedCommand, which applies the resolved settings",
    pattern:
      /(?<!typeof )import\("[^"]*\/client(\/index|-library)\.ts"\)(?!\.)|import (\* as \w+|\{[^}]*\bconnect\b[^}]*\}) from "[^"]*\/client(\/index|-library)\.ts"/,
    appliesTo: (file) => file !== "src/index.ts",
    // Otherwise the paths of imports are removed.
    inComments: true,
    // Completion and mirror call the resolver themselves. Discovery has its own flags, and the playground no credentials.
    except: [
      "src/cli/framework/base-command.ts",
      "src/cli/cluster/discovery.ts",
      "src/cli/framework/completion/complete.ts",
      "src/commands/mirror.ts",
      "src/commands/playground.ts",
    ],
    matches: ['await import("../client/index.ts");', 'import { connect, prefix } from "../client/index.ts"'],
    nonMatches: ['typeof import("../client/index.ts")', 'import { prefix } from "../client/index.ts"'],
  },
  {
    title: "exits the process only in bin/",
    pattern: /\bprocess\.(exit|abort)\(/,
    appliesTo: everywhere,
    // The watchdog is a program of its own.
    except: ["src/cli/scripting/watchdog-process.ts"],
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
    title: "points to the documentation only through docsPointer, with a literal page",
    pattern: /(?<!docsPointer\("[\w/-]+)\.md\b|\bdocs\/|(?<!function )docsPointer\((?!"[^"]+"(, "[^"]+")?\))/,
    appliesTo: everywhere,
    matches: ['"See tls.md."', '"See docs/operations."', "docsPointer(page)", 'docsPointer("a.md", heading)'],
    nonMatches: ['docsPointer("operations/tls.md")', 'docsPointer("operations/tls.md", "Rotate the CAs")'],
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

  it("has an index.ts in every server module", () => {
    // The subfolders of a module are private, so they need none.
    const folders = readdirSync(join(root, "src/server"), { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => `src/server/${entry.name}`);
    assert.ok(folders.length >= 7);
    for (const folder of folders) {
      // Like lib, util is imported file by file.
      if (folder !== "src/server/util")
        assert.ok(existsSync(join(root, folder, "index.ts")), `${folder} has no index.ts`);
    }
  });

  it("skips tests only through the helper that prints the reason", () => {
    const bareSkip = /\b(this|test|context|it|describe)\.skip\b/;
    const offenders = tests.filter((file) => bareSkip.test(readFileSync(join(root, file), "utf8")));
    assert.deepEqual(offenders, ["test/support/harness/skip.ts"]);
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
      const program = join(root, "node_modules/dependency-cruiser/bin/dependency-cruiser.mjs");
      writeFileSync(
        join(probe, "up.ts"),
        'import type { Entry } from "../../server/raft/index.ts";\nexport type Up = Entry;\n',
      );
      writeFileSync(join(probe, "a.ts"), 'import { b } from "./b.ts";\nexport const a = () => b;\n');
      writeFileSync(join(probe, "b.ts"), 'import { a } from "./a.ts";\nexport const b = () => a;\n');
      const run = () =>
        execFileSync(
          process.execPath,
          [program, "src/lib", "--config", join(root, ".dependency-cruiser.cjs")],
          {
            cwd: project,
            stdio: "pipe",
          },
        );
      assert.throws(run, (error: { stdout?: Buffer }) => {
        const output = String(error.stdout);
        return output.includes("lib-imports-lower-layers") && output.includes("no-circular");
      });
    } finally {
      rmSync(project, { recursive: true, force: true });
    }
  });
});
