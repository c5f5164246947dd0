/** Checks that keys, ranges and times mean the same on the command line and in a transaction. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { normalizePrefixFlag } from "../../../src/cli/framework/input/boolean-flags.ts";
import { parseKey } from "../../../src/cli/framework/input/keys.ts";
import { escapeControls, keyText } from "../../../src/cli/framework/output/escape.ts";
import type { MetaStoreClient } from "../../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { until } from "../../support/harness/polling.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";
import { run } from "./in-process.ts";

describe("A key as an argument", () => {
  it("is read back from the text that is printed for it, which a terminal shows unchanged", async () => {
    const texts = [..."\0\t\n\x7f\x85\u2028\u202e\ufffd\u00e9 tx05cf", "\\", "\\x", "\\x5c", "\\xff"];
    const pieces = fc.constantFrom(
      ...texts.map((text) => Buffer.from(text)),
      Buffer.of(0xc3),
      Buffer.of(0xff),
    );
    const property = fc.property(fc.array(pieces, { maxLength: 8 }), (parts) => {
      const text = keyText(Buffer.concat(parts));
      assert.deepEqual(parseKey(text), Buffer.concat(parts));
      assert.equal(escapeControls(text), text);
      assert.doesNotMatch(text, /[\t\n\ufffd]/);
    });
    await fc.assert(property, { numRuns: 3_000 });
  });

  it("keeps the backslashes that a script for etcdctl passes, and is printed as it was written", () => {
    for (const text of ["C:\\temp\\new", "\\\\host\\root", "a\\\\b", "by\\x2duuid", "end\\"]) {
      assert.equal(parseKey(text).toString(), text);
      assert.equal(keyText(Buffer.from(text)), text);
    }
  });
});

describe("A --prefix flag that takes a value", () => {
  it("takes the last argument if no value follows it", () => {
    const flags = {
      prefix: { type: "option" },
      rev: { type: "option" },
      yes: { type: "boolean", char: "y" },
    };
    for (const [given, expected] of [
      ["p --prefix", "--prefix p"],
      ["file p --rev 3 --prefix -y", "file --rev 3 --prefix p -y"],
      ["--prefix -- -p", "--prefix -p --"],
      ["file --prefix p", "file --prefix p"],
      ["--rev 3 --prefix --yes", "--rev 3 --prefix --yes"],
    ] as const)
      assert.equal(normalizePrefixFlag(given.split(" "), flags).join(" "), expected);
  });
});

describe("Commands against a server", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let client: MetaStoreClient;
  let file: string;

  before(async () => {
    cluster = await startCluster({ members: 1 });
    client = cluster.connect();
    file = join(temporaryFolder(), "txn");
  });

  after(async () => {
    await cluster.close();
    cleanUp();
  });

  const attempt = (name: string, ...args: string[]) =>
    run([...name.split(" "), "--endpoints", cluster.endpoints[0]!, ...args]);

  async function out(name: string, ...args: string[]): Promise<string> {
    const ran = await attempt(name, ...args);
    assert.equal(ran.exitCode, 0, `${name} ${args.join(" ")}: ${ran.stderr}`);
    return ran.stdout;
  }

  function txn(text: string) {
    writeFileSync(file, text);
    return attempt("txn", file);
  }

  it("act on exactly the key that ls has printed", async () => {
    const names = ["a\tb", "a\\tb", "a\\\\tb", "a b", "\xff", "\\xff", "\\x5cxff", "\xef\xbf\xbd"];
    const keys = names.map((name) => Buffer.from(`k/${name}`, "latin1")).sort(Buffer.compare);
    for (const [index, key] of keys.entries()) await client.put(key, `${index}`);
    await client.auth.roleAdd("r");
    const printed = (await out("ls", "k/")).trimEnd().split("\n");
    assert.equal(printed.length, keys.length);
    for (const [index, text] of printed.entries()) {
      assert.equal(await out("get", text), `${index}`);
      await out("put", text, "new", "--if-value", `${index}`);
      for (const source of [
        `value('${text}') = "new"\n\nget '${text}'`,
        `if: [{key: '${text}', value: new}]\nthen: [{get: {key: '${text}'}}]`,
      ])
        assert.equal((await txn(source)).stdout, `SUCCESS\n\n${text}\tnew\n`);
      await out("role grant", "r", "read", text);
      assert.deepEqual((await client.auth.roleGet("r"))[0]?.key, keys[index]);
      await out("role revoke", "r", text);
      assert.equal(await out("del", text), "1\n");
      assert.equal(await client.get(keys[index]!), undefined);
    }
  });

  it("decode an escape in a transaction's double quotes only once", async () => {
    await txn('\nput "q/\\xff" binary\nput "q/\\\\xff" literal');
    assert.equal(await out("get", "q/", "--prefix"), "q/\\x5cxff\tliteral\nq/\\xff\tbinary\n");
  });

  it("say so if they read an escape, which etcdctl would take literally", async () => {
    assert.match((await attempt("del", "a", "b\\xff")).stderr, /^Reading \\xff in b\\xff as one byte/);
    assert.equal((await attempt("del", "C:\\temp")).stderr, "");
  });

  it("delete a range between two keys only with --range", async () => {
    for (const name of "abcd") await client.put(`r/${name}`, "");
    for (const source of ["\ndel r/a r/c", 'then: ["del r/a r/c"]'])
      assert.equal((await txn(source)).exitCode, 2);
    assert.equal((await txn("\ndel r/a r/b --range")).stdout, "SUCCESS\n\n1\n");
    assert.equal(await out("del", "r/b", "r/d", "--range"), "2\n");
    assert.equal(await out("ls", "r/", "--prefix"), "r/d\n");
  });

  it("read the state at the time in --at", async () => {
    const { revision } = await client.put("t/old", "1");
    const [time] = await until(async () => {
      const times = await client.commitTimes([revision]);
      return times[0] && times;
    });
    await until(async () => {
      const [later] = await client.commitTimes([(await client.put("clock", "")).revision]);
      return later !== undefined && later > time!;
    });
    await client.put("t/new", "2");
    const at = time!.toISOString();
    assert.equal(await out("ls", "t/", "--tree", "--at", at), "t/\n└── old\n");
    assert.equal(await out("du", "--prefix", "t/", "--at", at), "6\t1\tt/\n");
    assert.equal(await out("watch", "t/", "--prefix", "--once", "--at", at), "PUT\tt/new\t2\n");
    assert.equal((await txn(`\nget t/ --prefix --at ${at}`)).stdout, "SUCCESS\n\nt/old\t1\n");
  });

  it("store a dash that follows --", async () => {
    await out("put", "dash", "--", "-");
    assert.equal(await out("get", "dash"), "-");
  });

  it("attribute the history since the last compaction to keys and prefixes with du --history", async () => {
    await client.put("h/gone", "compacted");
    await client.kv.compact((await client.put("other", "")).revision);
    for (const key of ["h/hot", "h/hot", "h/dir/a"]) await client.put(key, "12345");
    await client.kv.delete("h/dir/a");
    assert.equal(await out("du", "h/", "--history"), "19\t2\th/dir/\n20\t2\th/hot\n39\t4\th/\n");
  });
});
