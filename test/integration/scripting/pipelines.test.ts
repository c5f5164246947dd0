import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, startTestServer, temporaryFolder } from "../support/cli-process.ts";
import { cliCommand, killBackground, linesOf, startInBackground } from "./support.ts";

for (const kind of ["MetaStore", "etcd"] as const) {
  describe(`The CLI commands watch, lock, elect and wait in shell scripts, against ${kind}`, function () {
    this.timeout(60_000);
    let etcd: ServerProcess | undefined;
    let client: MetaStoreClient;
    let folder: string;
    let env: Record<string, string>;

    before(async function () {
      skipIf(this, kind === "etcd" && findProgram("etcd") === undefined && "etcd is not on the PATH");
      folder = temporaryFolder();
      if (kind === "etcd") etcd = await ServerProcess.start({ kind, folder: temporaryFolder() });
      const { endpoint } = etcd ?? (await startTestServer());
      client = connect({ endpoints: endpoint });
      env = { PATH: `${folder}:${process.env["PATH"]}`, ETCDCTL_ENDPOINTS: endpoint, HOSTNAME: "host-1" };
      writeScript("metastore", `exec "${(await cliCommand()).join('" "')}" "$@"`);
    });
    afterEach(killBackground);
    after(async () => {
      client?.destroy();
      await etcd?.kill();
      cleanUp();
    });

    const sh = (line: string) => startInBackground(["bash", "-o", "pipefail", "-c", line], env, folder);
    const writeScript = (name: string, text: string): void =>
      writeFileSync(join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    const put = async (key: string, value: string | Buffer): Promise<number> =>
      (await client.kv.put(key, value)).header.revision;
    const queued = (name: string, count: number) =>
      until(async () => (await client.kv.range(prefix(`${name}/`))).count === count);

    it("'watch' feeds the current keys and then the changes to a while-read loop", async () => {
      await put("/cfg/a", "1");
      const loop = sh(
        'metastore watch /cfg/ --prefix --initial -o jsonl | while read -r e; do echo "$e"; done',
      );
      await loop.prints("/cfg/a", "stdout");
      await put("/cfg/b", "2");
      await loop.prints("/cfg/b", "stdout");
      const values = loop.stdout.trim().split("\n");
      assert.deepEqual(
        values.map((line) => JSON.parse(line).value),
        ["1", "2"],
      );
    });

    it("watch --debounce runs its command once per burst of changes, and once more for changes made while the command runs", async () => {
      writeScript("reload", 'echo "$METASTORE_WATCH_VALUE" >>reloads; until [ -e go ]; do sleep 0.02; done');
      const revision = await put("/app", "1");
      for (const value of ["2", "3"]) await put("/app", value);
      const watch = sh(`exec metastore watch /app --rev ${revision} --debounce 500ms -- reload`);
      const reloads = () => linesOf(join(folder, "reloads"));
      await until(() => reloads().length > 0);
      for (const value of ["4", "5"]) await put("/app", value);
      await watch.prints("PUT\t/app\n".repeat(5), "stdout");
      assert.deepEqual(reloads(), ["3"]);
      writeFileSync(join(folder, "go"), "");
      await until(() => reloads().length > 1);
      assert.deepEqual(reloads(), ["3", "5"]);
    });

    it("watch --debounce runs its command although changes keep arriving", async () => {
      const revision = await put("/busy", "0");
      const watch = sh(`exec metastore watch /busy --rev ${revision} --debounce 1s -- echo reloaded`);
      await until(async () => (await put("/busy", "1")) && watch.stdout.includes("reloaded"));
    });

    it("watch --initial runs its command for an empty prefix only with --debounce", async () => {
      writeScript(
        "show",
        'echo "$METASTORE_WATCH_EVENT_TYPE $(printenv METASTORE_WATCH_KEY || echo no key), $(wc -c) bytes"',
      );
      const line = "METASTORE_WATCH_KEY=inherited metastore watch /none/ --prefix --initial --until-rev 1";
      const watch = sh(`${line} -- show; ${line} --debounce 1s -- show`);
      await watch.succeed();
      assert.match(watch.stdout, /^SYNC no key, +0 bytes\n$/);
    });

    it("watch prints no value if it has a command, in any format", async () => {
      const first = await put("/password", "hunter1");
      await put("/password", "hunter2");
      const { header } = await client.kv.delete("/password");
      const line = `metastore watch /password --prev --rev ${first} --until-rev ${header.revision}`;
      const watch = sh(`for format in simple table jsonl yaml; do ${line} -o $format -- true; done`);
      await watch.succeed();
      assert.equal(watch.stdout.match(/\/password/g)?.length, 4 * 3);
      assert.doesNotMatch(watch.output, /hunter|value/i);
    });

    it("watch passes binary and large values to its command on stdin, continues if the command fails, and exits with that code", async () => {
      const values = [Buffer.from("a\0b"), Buffer.alloc(1_000_000, "x"), Buffer.from("plain")];
      const revisions = [];
      for (const value of values) revisions.push(await put("/blob", value));
      writeScript("save", "cat >>saved; printenv METASTORE_WATCH_VALUE >>seen || exit 9");
      const range = `--rev ${revisions[0]} --until-rev ${revisions[2]}`;
      const watch = sh(`METASTORE_WATCH_VALUE=inherited metastore watch /blob ${range} -- save >/dev/null`);
      assert.equal(await watch.exited, 9, watch.stderr);
      assert.ok(readFileSync(join(folder, "saved")).equals(Buffer.concat(values)));
      assert.deepEqual(linesOf(join(folder, "seen")), ["plain"]);
      assert.match(watch.stderr, new RegExp(`save exited with code 9 for revision ${revisions[0]}`));
    });

    it("terminates the running command when the watch receives SIGTERM", async () => {
      await put("/slow", "1");
      writeScript(
        "slow",
        "trap 'echo stopped; exit' TERM; echo started; for _ in $(seq 30); do sleep 1; done",
      );
      const watch = sh("exec metastore watch /slow --initial -- slow");
      await watch.prints("started", "stdout");
      watch.process.kill("SIGTERM");
      assert.equal(await watch.exited, "SIGTERM");
      assert.match(watch.stdout, /stopped/);
    });

    it("a script runs under 'lock' and then as the leader under 'elect', and 'elect --listen' reports that leader", async () => {
      writeScript("deploy.sh", "echo deployed");
      writeScript("run-as-leader.sh", 'echo "fence $METASTORE_FENCE"; read -r _');
      const listener = sh("exec metastore elect --listen leader -o jsonl");
      const line = sh(
        'metastore lock deploy -- ./deploy.sh ; metastore elect leader "$HOSTNAME" -- ./run-as-leader.sh',
      );
      await listener.prints('"value":"host-1"', "stdout");
      const { token: revision } = (await client.election("leader").leader())!;
      line.process.stdin!.write("\n");
      assert.equal(await line.exited, 0, line.stderr);
      assert.equal(line.stdout, `deployed\nfence ${revision}\n`);
      await listener.prints(`"fence":${revision}}\n{"type":"vacant"}\n`, "stdout");
    });

    it("'wait' returns only once the key has the expected value or is absent", async () => {
      await put("/ready", "no");
      const line = sh(`metastore wait /ready --value yes --timeout 300ms; echo "exit $?"
metastore wait /ready --value yes --timeout 30s && echo go; metastore wait /ready --absent -o json`);
      await line.prints("exit", "stdout");
      await put("/ready", "yes");
      await line.prints("go", "stdout");
      const { header } = await client.kv.delete("/ready");
      assert.equal(await line.exited, 0, line.stderr);
      assert.equal(line.stdout, `exit 4\ngo\n{"revision":${header.revision},"kvs":[]}\n`);
    });

    it("'lock' and 'etcdctl lock' exclude each other", async function () {
      skipIf(this, findProgram("etcdctl") === undefined && "etcdctl is not on the PATH");
      const first = sh("exec metastore lock shared");
      await first.prints("shared/", "stdout");
      const second = sh("exec etcdctl lock shared");
      await queued("shared", 2);
      const third = sh("exec metastore lock shared -- echo third");
      await queued("shared", 3);
      assert.equal(second.stdout, "");
      first.process.kill("SIGINT");
      await second.prints("shared/", "stdout");
      assert.equal(third.stdout, "");
      second.process.kill("SIGINT");
      assert.deepEqual([await first.exited, await third.exited, third.stdout], [130, 0, "third\n"]);
    });

    it("sets the same ETCD_WATCH_ variables as etcdctl watch", async function () {
      skipIf(this, findProgram("etcdctl") === undefined && "etcdctl is not on the PATH");
      const text = Buffer.from('"a\\ \0\x07\b\f\n\r\t\v\x1b\x7f é\u00a0\u2028\ufffd😀\u{e0001}');
      const revision = await put("/quoted", Buffer.concat([text, Buffer.from([0xff, 0xe2, 0x41, 0xf0])]));
      writeScript("show", 'env | grep ^ETCD_WATCH_ | sort >"$1"; echo shown');
      for (const program of ["etcdctl", "metastore"])
        await sh(`exec ${program} watch /quoted --rev ${revision} -- show ${program}.env`).prints(
          "shown",
          "stdout",
        );
      const expected = linesOf(join(folder, "etcdctl.env"));
      assert.equal(expected.length, 4);
      assert.deepEqual(linesOf(join(folder, "metastore.env")), expected);
    });
  });
}
