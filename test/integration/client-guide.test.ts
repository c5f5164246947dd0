/**
 * Type-checks the code blocks of the client guides and of the `@example` tags against the built package, and runs them against a
 * server. A comment `// => text` states a line that the block must print. In the guide, `<!-- type-check only -->` marks a block
 * that cannot run here.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual, promisify } from "node:util";
import * as library from "../../src/index.ts";
import { type DecoyFixture, openTerminalBesideDecoy } from "../e2e/docs/decoy.ts";
import { checkBuild, repositoryRoot } from "../support/harness/index.ts";
import { startTestServer, type TestServer } from "./support/cli-process.ts";

const run = promisify(execFile);
const tools = join(repositoryRoot, "node_modules");
const documentedEndpoint = "127.0.0.1:2379";

interface Example {
  /** The file and line of the block. */
  readonly origin: string;
  readonly code: string;
  readonly isRunnable: boolean;
}

const read = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");

const pagesIn = (folder: string): string[][] =>
  readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), "utf8")]);

function examplesIn(path: string): Example[] {
  const text = path.endsWith(".ts") ? read(path).replace(/^ *\*( |$)/gm, "") : read(path);
  return [...text.matchAll(/(<!-- type-check only -->\n)?^```ts\n(.*?)^```$/gms)].map((match) => ({
    origin: `${path}:${text.slice(0, match.index).split("\n").length}`,
    code: match[2]!,
    isRunnable: match[1] === undefined,
  }));
}

const clientSources = readdirSync(join(repositoryRoot, "src/client"), { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".ts"))
  .map((name) => `src/client/${name}`)
  .sort();
const guideExamples = ["guides/client", "guides/coordination", "guides/live-configuration"].flatMap((name) =>
  examplesIn(`docs/${name}.md`),
);
const commentExamples = clientSources.flatMap(examplesIn);
const examples = [...guideExamples, ...commentExamples];

/** Adds the imports and the open client that the examples assume. */
function toProgram(example: Example, endpoint: string): string {
  const { code } = example;
  const imports = code.includes('from "metastore-kv"')
    ? ""
    : `import { ${Object.keys(library)
        .filter((name) => !code.includes(`const ${name} `))
        .join(", ")} } from "metastore-kv";\n`;
  const body = /(const|using) client =/.test(code)
    ? code
    : `const client = connect();\n${code}await client.close();\n`;
  // The reference shows addresses, but an exercise of a guide has to run as it is written.
  return imports + (commentExamples.includes(example) ? body.replaceAll(documentedEndpoint, endpoint) : body);
}

describe("The client's documentation", function () {
  this.timeout(120_000);
  let folder: string;
  let server: TestServer;
  let decoy: DecoyFixture;

  before(async () => {
    decoy = await openTerminalBesideDecoy();
    checkBuild();
    folder = mkdtempSync(join(tmpdir(), "metastore-client-guide-"));
    mkdirSync(join(folder, "node_modules"));
    symlinkSync(repositoryRoot, join(folder, "node_modules/metastore-kv"));
    for (const name of ["@opentelemetry", "zod"])
      symlinkSync(join(tools, name), join(folder, "node_modules", name));
    server = await startTestServer();
  });
  after(async () => {
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
    await decoy.close();
  });

  it("has examples that pass the type checker", async () => {
    assert.ok(guideExamples.length > 0 && commentExamples.length > 0);
    for (const [index, example] of examples.entries())
      writeFileSync(join(folder, `${index}.mts`), toProgram(example, server.endpoint));
    const flags = ["--strict", "--target", "es2022", "--module", "node16", "--types", "node"];
    // The guide runs its examples with Node, which only strips their types.
    flags.push("--erasableSyntaxOnly", "--verbatimModuleSyntax");
    const files = examples.map((_, index) => `${index}.mts`);
    const tsc = [join(tools, "typescript-native/bin/tsc"), ...flags, "--typeRoots", join(tools, "@types")];
    await run(process.execPath, [...tsc, ...files], { cwd: folder }).catch(({ stdout }) =>
      assert.fail(String(stdout).replace(/^(\d+)\.mts/gm, (_, index) => `${examples[index]?.origin} `)),
    );
  });

  // This runs the files that the previous test has compiled. They share one server, as a reader of the guides does.
  it("has examples that run, print the documented output and let the process exit", async () => {
    const runnable = [...examples.entries()].filter(([, { isRunnable }]) => isRunnable);
    // One process runs all examples, because starting a process takes longer than most examples do.
    const separator = "--- example at ";
    const steps = runnable.map(
      ([index, { origin }]) => `console.log("${separator}${origin}");\nawait import("./${index}.mjs");\n`,
    );
    writeFileSync(join(folder, "all.mjs"), steps.join(""));
    const { stdout } = await run(process.execPath, ["all.mjs"], {
      cwd: folder,
      // The guide's playground sets this variable.
      env: { ...process.env, ...decoy.env, METASTORE_ENDPOINTS: server.endpoint },
      timeout: 100_000,
      killSignal: "SIGKILL", // An example handles SIGTERM.
    }).catch((error) => {
      const last = String(error.stdout).split(separator).at(-1);
      const what = error.killed ? "did not exit" : "failed";
      assert.fail(`the process ${what}; the last example to start was ${last}${error.stderr}`);
    });
    const outputs = stdout.split(separator).slice(1);
    for (const [position, [, { origin, code }]] of runnable.entries()) {
      const expected = [...code.matchAll(/\/\/ => (.*)/g)].map(([, line]) => line);
      if (expected.length > 0)
        assert.deepEqual(outputs[position]?.trimEnd().split("\n"), [origin, ...expected]);
    }
  });

  for (const [reference, options] of [
    ["docs/reference/client-api", "scripts/typedoc/client.json"],
    ["docs/reference/testing-api", "scripts/typedoc/testing.json"],
  ] as const) {
    it(`has complete doc comments, which match ${reference}`, async () => {
      const out = join(folder, reference);
      const args = [join(tools, "typedoc/bin/typedoc"), "--options", options, "--out", out];
      await run(process.execPath, args, { cwd: repositoryRoot });
      const isCurrent = isDeepStrictEqual(pagesIn(out), pagesIn(join(repositoryRoot, reference)));
      assert.ok(isCurrent, `${reference} is out of date; run \`npm run docs -- api\``);
    });
  }
});
