import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { missingInternals } from "../../../src/lib/node-internals.ts";

/** Starts a member without and then with TLS in a process that lacks a private module. Prints what happened. */
const script = `
  import { readFileSync } from "node:fs";
  let loads = 0;
  const { getBuiltinModule } = process;
  process.getBuiltinModule = (name) => (name === "node:_http_common" ? void loads++ : getBuiltinModule(name));
  const { ServerFixture, tlsFile } = await import(${JSON.stringify(new URL("../server/server-fixture.ts", import.meta.url))});
  const [cert, key] = [readFileSync(tlsFile("cert")), readFileSync(tlsFile("key"))];
  const secure = { "listen-client-urls": "https://127.0.0.1:0", "cert-file": tlsFile("cert"), "key-file": tlsFile("key") };
  for (const hasTls of [false, true]) {
    const fixture = new ServerFixture();
    const server = await fixture.start(hasTls ? { ...secure, "trusted-ca-file": tlsFile("cert") } : {});
    await fixture.connect(server, hasTls ? { ca: cert, cert, key } : undefined).kv.put("k", "v");
    const warnings = fixture.logged().filter((message) => message.includes("private interface")).length;
    process.stdout.write(JSON.stringify({ warnings, isLoaded: loads > 0 }) + "\\n");
    await fixture.end();
  }`;

describe("The private interfaces of Node", () => {
  it("all exist in this release", () => {
    assert.deepEqual(missingInternals(true), []);
  });

  it("are not needed to serve, and cause warnings only for a member that would use them", async function () {
    this.timeout(120_000);
    const args = ["--input-type=module", "--eval", script];
    const { stdout } = await promisify(execFile)(process.execPath, args);
    assert.equal(stdout, '{"warnings":0,"isLoaded":false}\n{"warnings":1,"isLoaded":true}\n');
  });
});
