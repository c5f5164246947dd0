/** Runs the commands through a member without a change log, while another of the endpoints has the history. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createConnection, createServer } from "node:net";
import { pipeline } from "node:stream";
import { connect } from "../../../src/client/index.ts";
import { freePort } from "../../support/harness/ports.ts";
import {
  cleanUp,
  metastore,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("The commands, if only another endpoint has the history", function () {
  this.timeout(120_000);
  let members: TestServer[];

  before(async () => {
    const urls = [await freePort(), await freePort()].map((port) => `http://127.0.0.1:${port}`);
    const flagsOf = (url: string, index: number) => [
      `--name=n${index}`,
      `--listen-peer-urls=${url}`,
      `--initial-advertise-peer-urls=${url}`,
      `--initial-cluster=n0=${urls[0]},n1=${urls[1]}`,
      `--change-log-retention=${index === 0 ? "0" : "1d"}`,
    ];
    members = await Promise.all(urls.map((url, index) => startTestServer({ flags: flagsOf(url, index) })));
    const client = connect({ endpoints: members[1]!.endpoint, timeoutMs: 60_000 });
    try {
      for (const value of ["good", "bad", "worse"]) await client.put("a/old", value);
      await client.kv.compact(4, { physical: true });
      await client.put("a/new", "bad");
    } finally {
      client.destroy();
    }
  });
  after(cleanUp);

  /** A client picks an endpoint at random, so the other one accepts connections only once the command has used the first. */
  async function run(line: string, { isOtherUp = true } = {}) {
    let connectionCount = 0;
    const proxies = members.map(({ port }, index) =>
      createServer(async (socket) => {
        socket.on("error", () => {});
        if (index === 0) connectionCount++;
        else if (connectionCount === 0 || !isOtherUp) return void socket.destroy();
        // The command's own connection is the first one, and the comparison of the endpoints opens the second.
        else if (connectionCount === 1) await once(proxies[0]!, "connection");
        pipeline(socket, createConnection(port, "127.0.0.1"), socket, () => {});
      }).listen(0, "127.0.0.1"),
    );
    try {
      await Promise.all(proxies.map((proxy) => once(proxy, "listening")));
      const endpoints = proxies.map((proxy) => `127.0.0.1:${(proxy.address() as AddressInfo).port}`);
      const env = {
        METASTORE_ENDPOINTS: endpoints.join(),
        METASTORE_TIMEOUT: "1m",
        XDG_STATE_HOME: temporaryFolder(),
      };
      const { exitCode, stderr } = await metastore(line.split(" "), { env });
      return {
        exitCode,
        stderr,
        isNamed: stderr.includes(`use --endpoints ${endpoints[1]}, which has every change after revision 1`),
      };
    } finally {
      for (const proxy of proxies) proxy.close();
    }
  }

  for (const [line, expectedCode] of [
    ["undo 3 --yes", 8],
    ["get a/old --rev 2", 8],
    ["log 3 -o json", 8],
    ["rollback a/ --prefix --rev 2 --yes", 8],
    ["undo a/ --all --rev 2.. --skip-gaps --dry-run", 0],
  ] as const) {
    it(`names that endpoint for "${line}"`, async () => {
      const { exitCode, isNamed, stderr } = await run(line);
      assert.deepEqual([exitCode, isNamed], [expectedCode, true], stderr);
    });
  }

  it("still reports the missing history if that endpoint is down", async () => {
    const { exitCode, isNamed, stderr } = await run("undo 3 --yes", { isOtherUp: false });
    assert.deepEqual([exitCode, isNamed], [8, false], stderr);
  });
});
