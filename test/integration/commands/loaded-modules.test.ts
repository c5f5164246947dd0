import assert from "node:assert/strict";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { decode } from "@jridgewell/sourcemap-codec";
import { commands } from "../../../src/program.ts";
import { Program } from "../../support/harness/program.ts";
import { buildCli } from "../support/cli-build.ts";
import { metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

/** Prints the first and last line of each chunk that a process compiles. */
const PROBE = `const vm = require("node:vm");
vm.Script = class extends vm.Script {
  constructor(source, options) {
    super(source, options);
    const first = options.lineOffset + 1;
    require("node:fs").writeSync(2, "lines " + first + " " + (first + source.split("\\n").length - 2) + "\\n");
  }
};`;

describe("The chunks of the program", function () {
  this.timeout(120_000);
  let server: Awaited<ReturnType<typeof startTestServer>>;
  let root: string;
  /** For each line of the program, the source files from which it has code. */
  let sourcesByLine: string[][];
  before(async () => {
    root = await buildCli();
    server = await startTestServer();
    const { sources, mappings } = JSON.parse(readFileSync(join(root, "dist/program.cjs.map"), "utf8"));
    sourcesByLine = decode(mappings).map((line) => [
      ...new Set(line.flatMap(([, at]) => sources[at!] ?? [])),
    ]);
  });
  after(() => server.stop());

  async function sourcesLoadedBy(args: string[]): Promise<string[]> {
    const probe = join(temporaryFolder(), "probe.cjs");
    writeFileSync(probe, PROBE);
    const env = { NODE_OPTIONS: `--require ${JSON.stringify(probe)}` };
    const { exitCode, stderr } = await metastore(["--endpoints", server.endpoint, ...args], { env });
    assert.equal(exitCode, 0, stderr);
    return [...stderr.matchAll(/^lines (\d+) (\d+)$/gm)].flatMap(([, first, end]) =>
      sourcesByLine.slice(Number(first), Number(end)).flat(),
    );
  }

  const unneeded = [
    /src\/server\//,
    /src\/undo\/(?!kube-policy\/manager-advice)/,
    /node_modules\/(zod|yaml|ink|express|ejs|minimatch|@aws-sdk|@peculiar|node-forge)\//,
    /@oclif\/core\/lib\/(config|help)\//,
    /grpc-js\/.*\/server\.[jt]s/,
  ];
  for (const line of ["put k v", "get k", "lock l -- node --version"]) {
    it(`do not load the server, undo, help or large libraries for "${line}"`, async () => {
      const args = line.split(" ");
      const loaded = await sourcesLoadedBy(args);
      assert.ok(loaded.some((path) => path.endsWith(`src/commands/${args[0]}.ts`)));
      assert.deepEqual(
        loaded.filter((path) => unneeded.some((pattern) => pattern.test(path))),
        [],
      );
    });
  }

  it("can each be the first that a process loads", () => {
    const path = join(root, "dist/program.cjs");
    const text = readFileSync(path, "utf8");
    const chunks = text.split(/^(?="\.\/chunk-)/m).slice(1);
    assert.ok(chunks.length > Object.keys(commands).length);
    // A chunk copies its exports at its end, so it must not be imported again while it loads.
    const imports = new Map(
      chunks.map((chunk) => [
        /^"(.*?)"/.exec(chunk)![1]!,
        [...chunk.matchAll(/(?:const [\w$]+=|;)__chunk\("(.*?)"\)/g)].map(([, name]) => name!),
      ]),
    );
    for (const [name, direct] of imports) {
      const reached = new Set(direct);
      for (const each of reached) for (const next of imports.get(each)!) reached.add(next);
      assert.ok(!reached.has(name), `${name} imports itself through ${[...reached].join(", ")}`);
    }
  });

  it("can still be loaded after the package has been removed, as by an upgrade", async () => {
    const copy = temporaryFolder();
    for (const name of ["bin", "dist", "package.json"])
      cpSync(join(root, name), join(copy, name), { recursive: true });
    const command = [process.execPath, join(copy, "bin/run.js"), "batch", "--endpoints", server.endpoint];
    const batch = new Program(command);
    batch.process.stdin!.write("put upgraded yes\n");
    await batch.prints("OK");
    rmSync(join(copy, "dist"), { recursive: true });
    batch.process.stdin!.end("get upgraded -o yaml\n");
    await batch.succeed();
    assert.match(batch.stdout, /key: upgraded/);
  });
});
