import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { makeCertificates } from "../../../src/cli/certs/certificate-directory.ts";
import { revokeCertificates } from "../../../src/cli/certs/revocation.ts";
import { readContexts, updateConfig } from "../../../src/cli/framework/contexts/config-file.ts";
import { PlanFile } from "../../../src/cli/plans/index.ts";
import { SpillFile } from "../../../src/cli/plans/spill-file.ts";
import { fromSourceToken } from "../../../src/cli/transfer/formats/source.ts";
import { newFileCipher } from "../../../src/lib/fs/file-cipher.ts";
import { crc32 } from "../../../src/lib/hash/crc32.ts";

describe("The source token of an export", () => {
  const key = Buffer.from("config/color");
  const read = (token: string, of?: Buffer): unknown[] => Object.values(fromSourceToken(token, of)!);

  it("is read without a timeline, for a whole export, a key and an edited key", () => {
    const ofKey = "KxqjVwKxYjvqqKyz_qw_kx_XjxKkzyJ_ZQykxZJZ_kvxZZK";
    const point = ["9520b495e0322967", undefined, 36];
    assert.deepEqual(read("KxqjVwKxYjvqqKyz_qw_ZjZXvW"), [...point, undefined]);
    assert.deepEqual(read(ofKey, key), [...point, 21]);
    assert.deepEqual(read(ofKey, Buffer.from("other")), [...point, undefined]);
  });

  it("is read with a timeline and without a number", () => {
    const point = ["507d523c312fff0c", "d9d4133bd95953c5", 36];
    assert.deepEqual(read("xjzXxqvWvkqZZZjW_XKXwkvvVXKxKxvWx_qw_WWvkxj"), [...point, undefined]);
    assert.deepEqual(read("xjzXxqvWvkqZZZjW_XKXwkvvVXKxKxvWx_qw_kx_XjxKkzyJ_XkwkZv", key), [...point, 21]);
  });

  it("is rejected with its format if it has a later number", () => {
    const body = "v__k_k_k";
    const digits = (crc32(Buffer.from(body)) >>> 8).toString(16);
    const checksum = digits.replace(/./g, (digit) => "jkqvwxyzJKQVWXYZ"[Number.parseInt(digit, 16)]!);
    assert.throws(() => fromSourceToken(`${body}_${checksum}`), /has token format 3/);
  });
});

describe("The files of the command line", () => {
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "metastore-formats-"));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  function write(name: string, text: string): string {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  }

  describe("A saved plan", () => {
    const timelineId = "d9d4133bd95953c5";
    const step = { action: "conflict", key: "a", modRevision: 0, after: "1" };
    const steps = [
      { ...step, laterAuthor: "bob" },
      { ...step, action: "create", key: "b" },
    ];
    const journal = JSON.stringify({ sent: { indexes: [1], since: 35 } });

    function load(fields: object, lines: readonly string[] = steps.map((each) => JSON.stringify(each))) {
      const header = { format: "metastore plan 1", command: "revert", clusterId: "c1", length: 2, ...fields };
      return PlanFile.load(
        write("plan", [JSON.stringify(header), ...lines, journal].join("\n")),
        new SpillFile(),
      );
    }

    it("of format 3 still needs the controller manager to be stopped", async () => {
      const controllerManager = { prefix: "/registry/", deletionEndRevision: 8 };
      const { journal } = await load({ format: "metastore plan 3", command: "undo", controllerManager });
      assert.deepEqual([journal.plan.length, journal.plan.controllerManager?.prefix], [2, "/registry/"]);
    });

    it("of format 1 is read with today's names, and with its journal", async () => {
      const { header, journal } = await load({ historyId: timelineId });
      assert.deepEqual([header.command, journal.plan.base.timelineId], ["undo", timelineId]);
      assert.deepEqual([...journal.plan][0], { ...step, laterAuthors: ["bob"], index: 0 });
      assert.deepEqual(journal.sent?.indexes, [1]);
    });

    it("of format 1 is decrypted with the key file that it names", async () => {
      const derive = (purpose: string): Buffer =>
        createHmac("sha256", "SECRET").update(`metastore plan 1 ${purpose} 00`).digest();
      const cipher = newFileCipher(derive("key"));
      const [first, second] = steps.map((each) => Buffer.from(JSON.stringify(each)));
      const lines = [cipher(first!, 0), cipher(second!, first!.length)].map((each) =>
        each.toString("base64"),
      );
      const encryption = {
        file: join(directory, "key.txt"),
        salt: "00",
        check: derive("check").toString("hex"),
      };
      await assert.rejects(load({ encryption }, lines), /its key cannot be read from .*key\.txt/);
      write("key.txt", "# A comment\nSECRET\n");
      const { plan } = (await load({ encryption }, lines)).journal;
      assert.deepEqual(
        Array.from(plan, ({ key }) => key),
        ["a", "b"],
      );
    });

    it("of a later format is rejected with that format", async () => {
      await assert.rejects(load({ format: "metastore plan 5" }), /has plan format 5/);
    });
  });

  describe("The config file", () => {
    const addContext = (path: string): Promise<void> =>
      updateConfig(path, (document) => document.setIn(["contexts", "dev"], { endpoints: ["127.0.0.1:1"] }));

    it("gets a number if it is new, and stays without one otherwise", async () => {
      const paths = [join(directory, "new.yaml"), write("earlier.yaml", "contexts: {}\n")];
      for (const path of paths) await addContext(path);
      assert.deepEqual(
        paths.map((path) => [
          readFileSync(path, "utf8").includes("format: 1"),
          readContexts(path).contexts.size,
        ]),
        [
          [true, 1],
          [false, 1],
        ],
      );
    });

    it("is neither read nor changed if it has a later format", async () => {
      const text = "format: 2\nclusters: []\n";
      const path = write("config.yaml", text);
      assert.throws(() => readContexts(path), /has config file format 2/);
      await assert.rejects(addContext(path), /has config file format 2/);
      assert.equal(readFileSync(path, "utf8"), text);
    });
  });

  describe("A certificate directory", () => {
    const issue = (name: string) =>
      makeCertificates([{ name, hosts: [] }], { folder: directory, days: 1, isOverwriting: false });

    it("gets its number once, and keeps the serial numbers from before", async () => {
      const path = write("ca.issued", "AB format\n");
      for (const name of ["a", "b"]) await issue(name);
      assert.deepEqual(readFileSync(path, "utf8").match(/^format.*/gm), ["format=1"]);
      assert.deepEqual((await revokeCertificates("format", directory)).serials, ["AB"]);
    });

    it("is not changed if it has a later format", async () => {
      write("ca.issued", "format=2\n");
      await assert.rejects(issue("a"), /has certificate directory format 2/);
      await assert.rejects(revokeCertificates("a", directory), /has certificate directory format 2/);
      assert.deepEqual(readdirSync(directory), ["ca.issued"]);
    });
  });
});
