import assert from "node:assert/strict";
import { connect } from "../../../src/client/index.ts";
import { cleanUp, metastore } from "../support/cli-process.ts";
import { type FakeMember, startFakeMember, stopFakeMembers } from "../support/fake-cluster.ts";

const DAY_MS = 86_400_000;

describe("Removing the member with the longest history", function () {
  this.timeout(120_000);
  let staying: FakeMember;
  let leaving: FakeMember;

  function setReach({ node }: FakeMember, revision: () => number, days: number): void {
    const get = () => ({ revision: revision(), timeMs: Date.now() - days * DAY_MS });
    Object.defineProperty(node.changeLog, "reach", { get, configurable: true });
  }
  const run = (line: string) =>
    metastore(line.split(" "), { env: { METASTORE_ENDPOINTS: staying.endpoint } });
  const isRemoved = () => staying.members.list.every(({ id }) => id !== 9n);

  beforeEach(async () => {
    staying = await startFakeMember();
    leaving = await startFakeMember(9n);
    staying.members.list = [staying, leaving].map(({ node, endpoint }, index) => ({
      ...staying.members.list.find(({ id }) => id === node.memberId)!,
      name: `db-${index}`,
      clientUrls: [`http://${endpoint}`],
    }));
    setReach(staying, () => 40, 1);
    setReach(leaving, () => 1, 30);
  });
  afterEach(stopFakeMembers);
  after(cleanUp);

  for (const [line, code, override] of [
    ["member remove db-1 --timeout 3s", 2, "--yes"],
    ["member replace db-1 --name db-2 --peer-urls http://h:4 --no-wait --timeout 3s", 2, "--yes"],
    ["cluster resize 1 --wait 0", 9, "--force"],
  ] as const) {
    it(`needs ${override} for "${line}"`, async () => {
      const rejected = await run(line);
      assert.deepEqual([rejected.exitCode, isRemoved()], [code, false], rejected.stderr);
      assert.ok(rejected.stderr.includes(override), rejected.stderr);
      const forced = await run(`${line} ${override}`);
      assert.deepEqual([forced.exitCode, isRemoved()], [0, true], forced.stderr);
      assert.match(forced.stderr, /dropping the history for undo of revisions 2 to 40/);
    });
  }

  it("waits until another member has the history", async () => {
    let revision = 8;
    setReach(staying, () => Math.max(1, --revision), 1);
    const { exitCode, stderr } = await run("member remove db-1 --timeout 1m");
    assert.deepEqual([exitCode, isRemoved(), revision <= 1], [0, true, true], stderr);
    assert.match(stderr, /waiting until another member has copied/);
  });

  it("proceeds if the members differ only in their oldest few changes", async () => {
    const client = connect({ endpoints: leaving.endpoint });
    await Promise.all(Array.from({ length: 30 }, () => client.put("key", ""))).finally(() =>
      client.destroy(),
    );
    setReach(staying, () => 2, 29);
    const { exitCode, stderr } = await run("cluster resize 1 --wait 0");
    assert.deepEqual([exitCode, isRemoved()], [0, true], stderr);
  });

  it("proceeds if that member is down", async () => {
    staying.members.list[1] = { ...staying.members.list[1]!, clientUrls: ["http://127.0.0.1:1"] };
    const { exitCode, stderr } = await run("member remove db-1");
    assert.deepEqual([exitCode, isRemoved(), stderr], [0, true, ""]);
  });
});
