/** Tests the S3 store and the backup commands against SeaweedFS. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { collect, openStore } from "../../../src/cli/archive/store/index.ts";
import { connect } from "../../../src/client/index.ts";
import { cleanUp, shell, startTestServer, temporaryFolder } from "../../integration/support/cli-process.ts";
import { Seaweed, seaweedMissing } from "../../support/archive/seaweed.ts";
import { describeStoreContract, keysIn } from "../../support/archive/store-contract.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";

describe("S3 with SeaweedFS", function () {
  this.timeout(600_000);
  let s3: Seaweed;
  let folder: string;
  before(async function () {
    skipIf(this, seaweedMissing);
    s3 = await Seaweed.start();
    folder = temporaryFolder();
  });
  after(async () => {
    await s3?.stop();
    cleanUp();
  });
  const open = (name: string) => openStore(`s3://${s3.bucket}/${name}`, { access: "write", env: s3.env });
  /** Runs a script in which $URL is the bucket, and returns its output. */
  async function run(script: string, endpoint: string): Promise<string> {
    const env = {
      ...s3.env,
      URL: `s3://${s3.bucket}`,
      METASTORE_ENDPOINTS: endpoint,
      METASTORE_TIMEOUT: "1m",
    };
    const { exitCode, stdout, stderr } = await shell(`set -e; cd ${folder}; ${script}`, env);
    assert.equal(exitCode, 0, stderr);
    return stdout.toString();
  }

  describeStoreContract(open);

  it("lists more objects than fit in a page", async () => {
    const store = await open("many");
    const keys = Array.from({ length: 1_010 }, (_, i) => `${i % 3}/${i} +`).sort();
    for (const key of keys) await store.put(key, Buffer.alloc(0));
    assert.deepEqual(await keysIn(store), keys);
  });

  it("leaves neither an object nor parts if the stream of a large object fails", async () => {
    const store = await open("large");
    const uploads = async () => (await s3.request("GET", `${s3.bucket}?uploads`)).text();
    async function* body(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(17 << 20);
      assert.match(await uploads(), /large\/a/);
      throw new Error("source failed");
    }
    await assert.rejects(store.put("a", body()), /source failed/);
    assert.deepEqual(await keysIn(store), []);
    assert.doesNotMatch(await uploads(), /large\/a/);
  });

  it("reports a missing bucket and wrong credentials", async () => {
    await assert.rejects(keysIn(await openStore("s3://no-bucket", { access: "read", env: s3.env })), {
      reason: "storeMissing",
    });
    const env = { ...s3.env, AWS_SECRET_ACCESS_KEY: "wrong" };
    const store = await openStore(`s3://${s3.bucket}`, { access: "write", env });
    await assert.rejects(store.put("a", Buffer.alloc(16 << 20)), { reason: "denied" });
  });

  it("saves, rotates, restores and exports encrypted backups, including one of several parts", async function () {
    skipIf(this, !findProgram("age") && "age is not installed");
    const { endpoint } = await startTestServer();
    const client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
    try {
      await client.put("config/a", "a known value");
      await run(
        `metastore archive keygen key.txt > key.pub
        for i in 1 2 3; do metastore snapshot save --dir $URL/rotated --keep 2 --encrypt-to $(cat key.pub); done
        metastore snapshot save - --encrypt-to $(cat key.pub) | metastore snapshot status - --identity key.txt`,
        endpoint,
      );
      for (let i = 0; i < 20; i++) await client.put(`large/${i}`, randomBytes(1 << 20));
    } finally {
      client.destroy();
    }
    const rotated = await open("rotated");
    const names = await keysIn(rotated);
    assert.deepEqual(
      names.map((name) => /^metastore-0+(\d)-.*\.snap\.gz\.age$/.exec(name)?.[1]),
      ["2", "3"],
    );
    const decrypted = await shell(
      `age -d -i ${join(folder, "key.txt")} <(echo $OBJECT | base64 -d) | gunzip | metastore snapshot ls -`,
      {
        OBJECT: (await collect(rotated.get(names[0]!))).toString("base64"),
      },
    );
    assert.equal(decrypted.stdout.toString(), "config/a\n", decrypted.stderr);
    for (const [i, path] of ["rotated", "rotated/"].entries()) {
      const restore = `metastore snapshot restore $URL/${path} --identity key.txt --data-dir newest${i} -o json`;
      assert.equal(JSON.parse(await run(restore, endpoint)).file, `${rotated.url}/${names[1]}`);
    }
    const output = await run(
      `metastore snapshot save $URL/large.age --encrypt-to $(cat key.pub)
      metastore snapshot restore $URL/large.age --identity key.txt --data-dir restored
      metastore del config/ --prefix
      metastore export --snapshot $URL/large.age --identity key.txt config/ --prefix | metastore import -
      metastore get config/a`,
      endpoint,
    );
    assert.match(output, /Restored revision \d+ with 21 keys.*a known value$/s);
  });

  it("saves a backup of etcd that etcdutl reads, and exports the same keys from it and from etcd's database as from etcd", async function () {
    skipIf(this, !(findProgram("etcd") && findProgram("etcdutl")) && "etcd or etcdutl is not on the PATH");
    const etcd = await ServerProcess.start({ kind: "etcd", folder: temporaryFolder() });
    const records = `sed 's/,"source":"[A-Za-z_]*"//'`;
    try {
      await run(
        `for key in b a gone b; do etcdctl --endpoints $METASTORE_ENDPOINTS put $key $RANDOM; done
        metastore del gone
        metastore export | ${records} > live.jsonl
        metastore snapshot save $URL/etcd.snap --plaintext`,
        etcd.endpoint,
      );
    } finally {
      await etcd.stop();
    }
    writeFileSync(join(folder, "etcd.snap"), await collect((await open("")).get("etcd.snap")));
    await run(
      `etcdutl snapshot status etcd.snap
      metastore export --snapshot $URL/etcd.snap | ${records} | cmp - live.jsonl
      metastore export --snapshot ${etcd.folder}/data/member/snap/db --skip-hash-check | ${records} | cmp - live.jsonl`,
      etcd.endpoint,
    );
  });
});
