/** Checks with the built CLI that an undo takes back exactly what the user has chosen, and shows what it discards. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { allKeys, connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { readAll } from "../../contract/client/follow-fixture.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

const ARROW_UP = "\u001b[A";
const ARROW_DOWN = "\u001b[B";
const PROMPT_TIMEOUT_MS = 60_000;

describe("What metastore undo takes back", function () {
  this.timeout(180_000);
  let endpoint: string;
  let client: MetaStoreClient;
  let env: Record<string, string>;

  async function run(line: string, { code = 0, stdin = "" } = {}) {
    const { exitCode, stdout, stderr } = await metastore(line.split(" "), { stdin, env });
    assert.equal(exitCode, code, stderr);
    return { stdout: stdout.toString(), stderr };
  }
  /** Writes under an unverified name, and returns the revision. */
  async function put(author: string, key: string, value: string, note = ""): Promise<number> {
    const headers = { "metastore-author": author, "metastore-note": encodeURIComponent(note) };
    const response = await fetch(`http://${endpoint}/v1/keys/${key}`, {
      method: "PUT",
      body: value,
      headers,
    });
    assert.ok(response.ok, await response.text());
    return (await client.get(key))!.revision;
  }
  async function makeBusy(author: string, key: string): Promise<void> {
    for (let count = 1; count <= 12; count++) await put(author, key, String(count));
  }
  async function release(...notes: string[]): Promise<void> {
    for (const note of notes) await put("ci", note, "new", note);
  }
  const contents = async () => Object.fromEntries(await readAll(client));
  const printedId = ({ stderr }: { stderr: string }) =>
    /To undo this: metastore undo (\S+)/.exec(stderr)?.[1] ?? assert.fail(stderr);
  const listedIds = async (flags: string) => (await run(`log ${flags}`)).stdout.match(/^\S+/gm) ?? [];
  const manyKeys = (start: string, count: number) =>
    JSON.stringify(
      Object.fromEntries(Array.from({ length: count }, (_, index) => [`${start}${index}`, "v"])),
    );

  before(async () => {
    ({ endpoint } = await startTestServer());
    client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
    env = {
      METASTORE_ENDPOINTS: endpoint,
      METASTORE_TIMEOUT: "1m",
      XDG_STATE_HOME: temporaryFolder(),
      NO_COLOR: "1",
    };
  });
  afterEach(async () => {
    await client.kv.compact((await client.delete(allKeys)).revision, { forget: true });
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  it("lists and undoes an edit without the heartbeat of the same author", async () => {
    await put("alice", "config", "good");
    await makeBusy("agent", "status");
    await put("agent", "config", "BAD");
    await makeBusy("agent", "status");
    await put("agent", "status", "latest");
    const { stdout } = await run("log -o table");
    assert.match(stdout, /^\S+ +agent .* changed config\n/);
    assert.deepEqual(stdout.match(/.*status.*/g), ["Busy keys: status"]);
    await run(`undo ${stdout.split(" ")[0]} --yes`);
    assert.deepEqual(await contents(), { config: "good", status: "latest" });
  });

  it("restores the first state if two mistakes are undone newest first", async () => {
    for (const key of ["k0", "k1"]) await put("alice", key, "good");
    const deletion = await run("del k --prefix");
    const repair = await run("import - --format json", { stdin: manyKeys("k", 2) });
    for (const mistake of [repair, deletion]) await run(`undo ${printedId(mistake)} --yes`);
    assert.deepEqual(await contents(), { k0: "good", k1: "good" });
  });

  it("undoes all of a resumed import, and none of an import that ran between its parts", async () => {
    await run("quota set staging/ --max-keys 200");
    const stopped = await run("import - --format json", { stdin: manyKeys("staging/", 300), code: 7 });
    assert.match(stopped.stderr, /128 created/);
    await run("import - --format json", { stdin: manyKeys("prod/", 2) });
    await run("quota set staging/ --max-keys 300");
    const resumed = await run(/remaining keys with: metastore (.*)/.exec(stopped.stderr)![1]!);
    assert.match((await run("log staging/")).stdout, /^.*\tcreated 300 keys.*\n$/);
    await run(`undo ${printedId(resumed)} --yes`);
    assert.deepEqual(await contents(), { "prod/0": "v", "prod/1": "v" });
  });

  it("counts the later step of a rollout in one line, and has its ID in JSON", async () => {
    await put("ci", "a", "BAD", "OPS-7");
    const [first] = await listedIds("--by ci");
    await put("ci", "b", "BAD", "OPS-7");
    const { neighbours } = JSON.parse((await run(`undo ${first} --dry-run --json`)).stdout);
    const { stderr } = await run(`undo ${first} --yes`);
    assert.deepEqual(await contents(), { b: "BAD" });
    assert.match(stderr, /^Not included: 1 other change set with the same author and note\.\nTo undo this/m);
    await run(`undo ${neighbours[0].id} --yes`);
    assert.deepEqual(await contents(), {});
  });

  it("selects only the equal note with --all", async () => {
    await release("v2.4-rc1", "v2.4", "v2.4.1", "after v2.4");
    await run("undo --all --note v2.4 --yes");
    assert.deepEqual(Object.keys(await contents()), ["after v2.4", "v2.4-rc1", "v2.4.1"]);
  });

  it("writes nothing without a terminal if several notes match", async () => {
    await release("deploy api", "deploy web");
    const { stderr } = await run("undo --all --note deploy --yes", { code: 2 });
    assert.match(stderr, /--note 'deploy web' or --note 'deploy api'/);
    assert.deepEqual(Object.keys(await contents()), ["deploy api", "deploy web"]);
  });

  it("does not let a line break in a note add a line to its advice", async () => {
    const note = "deploy\nFORGED";
    await put("mallory", "a", "1", note);
    const revision = await put("mallory", "b", "1", note);
    const selected = await run(`undo ${revision} --note deploy --dry-run`);
    await release("deploy web");
    const ambiguous = await run("undo --all --note deploy --dry-run", { code: 2 });
    for (const { stdout, stderr } of [selected, ambiguous]) {
      assert.match(stderr, /deploy\\nFORGED/);
      assert.doesNotMatch(stdout + stderr, /^\s*FORGED/m);
    }
  });

  describe("on a terminal", () => {
    let terminal: PseudoTerminal | undefined;
    before(function () {
      skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    });
    afterEach(() => terminal?.kill());

    /** Types the keys for each prompt in turn, and returns the output. */
    async function answer(
      line: string,
      keysByPrompt: Record<string, string>,
      expectedCode = 0,
    ): Promise<string> {
      terminal = PseudoTerminal.run(
        [process.execPath, join(await buildCli(), "bin/run.js"), ...line.split(" ")],
        { env },
      );
      for (const [prompt, keys] of Object.entries(keysByPrompt)) {
        await terminal.shows(prompt, 0, PROMPT_TIMEOUT_MS);
        terminal.type(keys);
      }
      const { code, output } = await terminal.end();
      assert.equal(code, expectedCode, output);
      return output;
    }

    it("undoes the sets that the user marks, and keeps the one between them", async () => {
      await release("one", "two", "three");
      await answer("undo", {
        "Choose several": `${ARROW_UP}\r`,
        "Mark them": ` ${ARROW_DOWN}${ARROW_DOWN} \r`,
        "Continue?": "y",
      });
      assert.deepEqual(await contents(), { two: "new" });
    });

    it("undoes the whole run of the busy key that the user marks, and keeps another", async () => {
      await put("alice", "config/pool", "good");
      await makeBusy("agent", "status");
      await makeBusy("loop", "config/pool");
      await answer("undo", {
        "Busy keys": `${ARROW_UP}\r`,
        "12 writes to config/pool": " \r",
        "Continue?": "y",
      });
      assert.deepEqual(await contents(), { "config/pool": "good", status: "12" });
    });

    it("tells the rounds of a job apart by their values, within 80 columns", async () => {
      for (const round of ["one", "two"]) {
        const note = `round ${round} of the nightly synchronisation`;
        await put(
          "job@build-host",
          "config/limits",
          JSON.stringify({ padding: "0".repeat(200), round }),
          note,
        );
        await put("job@build-host", "config/round", round, note);
      }
      const output = stripVTControlCharacters(await answer("undo", { "round=one": "\x03" }, 130));
      assert.match(output, /^ {4}limits=….*"round":"two"\}, round=two\r$/m);
      assert.match(output, /job@build-host \(unverified\) created 2 keys/);
      assert.deepEqual(
        output.split(/[\r\n]/).filter((line) => line.length > 80),
        [],
      );
    });

    it("asks which note is meant if several match", async () => {
      await release("deploy api", "deploy web");
      await answer("undo --all --note deploy", { "which note?": `${ARROW_DOWN}\r`, "Continue?": "y" });
      assert.deepEqual(await contents(), { "deploy web": "new" });
    });

    const gateway = (timeoutMs: number, upstream: string) =>
      JSON.stringify({ timeoutMs, padding: "0".repeat(200), upstream });

    it("shows the later edit that --overwrite discards, and its author, before it asks", async () => {
      await put("setup", "gateway", gateway(3000, "old-host"));
      const revision = await put("deploy", "gateway", gateway(3, "old-host"));
      await put("alice", "gateway", gateway(3, "new-host"));
      const output = await answer(`undo ${revision} --overwrite`, { "Continue?": "n" }, 1);
      assert.match(output, /new-host.*discards a later change by alice/s);
    });

    it("shows only the surroundings of a changed field in log --patch", async () => {
      const routes = Array.from({ length: 100 }, () => ({ timeoutMs: 3000 }));
      await put("setup", "routes", JSON.stringify(routes));
      const revision = await put("deploy", "routes", JSON.stringify(routes.with(50, { timeoutMs: 3 })));
      const output = await answer(`log ${revision} --patch`, {});
      assert.match(output, /^\+.*timeoutMs.* 3\b/m);
      assert.ok(output.match(/timeoutMs/g)!.length < 10, output);
    });

    it("fits the plan and the result in 80 columns", async () => {
      const keyOf = (index: number) => `config/payments/gateway-${index}`;
      for (let index = 0; index < 12; index++)
        await put("setup", keyOf(index), gateway(3000, "gateway-1.internal.example.com"));
      for (let index = 0; index < 24; index++)
        await put("deploy@ci", keyOf(index), gateway(3, "gateway-2.internal.example.com"), "v2.4");
      const [id] = await listedIds("config/ --by deploy@ci");
      for (const index of [24, 25]) await put("deploy@ci", keyOf(index), "later", "v2.4");
      await put("alice@laptop", keyOf(0), "a repair that is too long for one line of the plan");
      const outputs = [
        await answer(`undo ${id}`, { "Continue?": "y" }, 6),
        await answer(`undo ${id} --overwrite`, { "Continue?": "y" }),
      ];
      const lines = outputs.flatMap((output) => stripVTControlCharacters(output).split(/[\r\n]/));
      assert.deepEqual(
        lines.filter((line) => line.length > 80),
        [],
      );
    });
  });
});
