/** Runs the programs in examples/ with the commands of their README, against the built package. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { type MetaStoreClient, prefix } from "../../src/index.ts";
import { startCluster, type TestCluster } from "../../src/testing/index.ts";
import { type DecoyFixture, openTerminalBesideDecoy } from "../e2e/docs/decoy.ts";
import { checkBuild, repositoryRoot } from "../support/harness/index.ts";
import { until } from "../support/harness/polling.ts";
import { Program } from "../support/harness/program.ts";

const read = (name: string): string => readFileSync(join(repositoryRoot, "examples", name), "utf8");

let decoy: DecoyFixture;

/** A running example. */
class Example extends Program {
  /** The position in `output` after the last text that `prints` has found. */
  #position = 0;

  constructor(args: readonly string[], endpoints: readonly string[]) {
    super([process.execPath, ...args], {
      cwd: repositoryRoot,
      env: { ...decoy.env, PATH: process.env["PATH"], METASTORE_ENDPOINTS: endpoints.join() },
    });
  }

  /** Waits until the example prints `text` on stdout or stderr, after the text of the previous call. */
  override async prints(text: string): Promise<void> {
    const find = (): number => this.output.indexOf(text, this.#position);
    const failure = (): string => `"${text}" is printed; ${this.describe()}`;
    await until(() => find() >= 0 || !this.isRunning, failure);
    assert.ok(find() >= 0, `expected that ${failure()}`);
    this.#position = find() + text.length;
  }

  /** Sends the signal, if any, and waits for the program to exit with the code 0. */
  async exits(signal?: NodeJS.Signals): Promise<void> {
    if (signal) await this.kill(signal);
    await this.succeed();
  }
}

describe("The example programs", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let client: MetaStoreClient;
  const programs: Example[] = [];

  before(async () => {
    checkBuild();
    decoy = await openTerminalBesideDecoy();
  });
  after(() => decoy.close());
  beforeEach(async () => {
    cluster = await startCluster();
    client = cluster.connect();
  });
  afterEach(async () => {
    await Promise.all(programs.splice(0).map((program) => program.kill()));
    await cluster.close();
  });

  /** Starts the README's command for a file, with `args` in place of the example's own arguments. */
  function start(file: string, ...args: string[]): Example {
    const [, command] = new RegExp(`^node (.*examples/${file})`, "m").exec(read("README.md")) ?? [];
    assert.ok(command, `examples/README.md has no command for ${file}`);
    const program = new Example([...command.split(" "), ...args], cluster.endpoints);
    programs.push(program);
    return program;
  }

  it("include a service of at most 15 lines, and a test for it that passes", async () => {
    assert.ok(read("service.ts").trimEnd().split("\n").length <= 15);
    const test = start("service.test.ts");
    await test.exits();
    assert.match(test.output, /^. pass 1$/m);
  });

  it("service-discovery.ts notices instances that start, lose their lease, stop and crash", async () => {
    const startInstance = (name: string) => start("service-discovery.ts", name, `http://${name}`);
    const [a, b, c] = [startInstance("a"), startInstance("b"), startInstance("c")];
    for (const [name, instance] of Object.entries({ a, b, c })) await instance.prints(`${name} is at`);

    await cluster.expireLease((await client.get("demo/services/api/a"))!.lease);
    await a.prints("restored the registration");
    await b.prints("a is gone");
    await b.prints("a is at http://a");

    await a.exits("SIGINT");
    assert.equal(await client.get("demo/services/api/a"), undefined);
    await b.prints("a is gone");

    await c.kill();
    await cluster.advanceLeaseTime(5_000);
    await b.prints("c is gone");
  });

  it("leader-job.ts moves its job to another process when the leader loses its lease or stops", async () => {
    const a = start("leader-job.ts", "a");
    await a.prints("a wrote the report");
    const b = start("leader-job.ts", "b");
    for await (const change of client.follow(prefix("demo/reporter/")))
      if (change.type === "put" && change.kv.string() === "b") break;
    assert.doesNotMatch(b.output, /wrote/);

    await cluster.expireLease((await client.election("demo/reporter").leader())!.kv.lease);
    await b.prints("b wrote the report");
    await a.prints("a tries again");
    assert.match((await client.get("demo/reports/latest"))!.string(), /^written by b/);

    await b.exits("SIGTERM");
    await a.prints("a wrote the report");
    await a.exits("SIGINT");
    assert.equal(await client.election("demo/reporter").leader(), undefined);
  });

  /** Starts web-service.ts on a free port, and waits until it listens. */
  async function startWebService(): Promise<{ service: Example; port: number }> {
    const service = start("web-service.ts", "0");
    await service.prints("listening on port ");
    await service.prints("\n");
    return { service, port: Number(/listening on port (\d+)/.exec(service.output)?.[1]) };
  }

  it("web-service.ts serves the stored flags from its first request, follows valid changes and reports invalid ones", async () => {
    await client.put("demo/flags/dark-mode", '{"percent": 100}');
    const { service, port } = await startWebService();
    const features = async () => (await fetch(`http://127.0.0.1:${port}/alice`)).json();
    assert.deepEqual(await features(), { darkMode: true });

    await client.put("demo/flags/dark-mode", '{"percent": "all"}');
    await service.prints("percent must be a number");
    assert.deepEqual(await features(), { darkMode: true });

    await client.delete("demo/flags/dark-mode");
    await service.prints("dark-mode has changed");
    assert.deepEqual(await features(), { darkMode: false });
    await service.exits("SIGINT");
  });

  it("web-service.ts finishes a request that is in flight when it receives SIGTERM", async () => {
    const { service, port } = await startWebService();
    const socket = createConnection(port, "127.0.0.1");
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk;
    });
    // Both requests are in one write, so the first response shows that the service has begun to read the second.
    const head = "GET /alice HTTP/1.1\r\nHost: test\r\n";
    socket.write(`${head}\r\n${head}`);
    await once(socket, "data");

    const exited = service.exits("SIGTERM");
    await service.prints("shutting down");
    socket.write("Connection: close\r\n\r\n");
    await Promise.all([once(socket, "close"), exited]);
    assert.equal(received.match(/200 OK/g)?.length, 2);
  });

  it("plain-grpc.ts writes and reads a key with grpc-js and the exported proto files", async () => {
    const program = start("plain-grpc.ts");
    await program.exits();
    const stored = (await client.get("demo/config/color"))!;
    assert.equal(program.output, `demo/config/color is blue since revision ${stored.revision}\n`);
  });

  it("fenced-lock.ts prints the output shown in the README, in which a former lock holder's write is rejected", async () => {
    const program = start("fenced-lock.ts");
    await program.exits();
    assert.equal(program.output, /^```text\n(.*?)^```/ms.exec(read("README.md"))?.[1]);
  });
});
