import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { configPathOf } from "../../../../../src/cli/framework/contexts/config-path.ts";
import { readContexts, updateConfig } from "../../../../../src/cli/framework/contexts/index.ts";
import { runPasswordCommand } from "../../../../../src/cli/framework/contexts/password.ts";
import {
  type ConnectionFlagValues,
  toConnectOptions,
  toConnectOptionsFor,
} from "../../../../../src/cli/framework/flags.ts";
import { missing } from "../../../../support/harness/facilities.ts";
import { skipIf } from "../../../../support/harness/skip.ts";

const fixtures = fileURLToPath(new URL("../../../../support/fixtures/tls", import.meta.url));
const noInput = async (): Promise<Buffer> => Buffer.alloc(0);
const contexts = `# My clusters
current: prod
contexts:
  dev: { endpoints: ["dev:1"] }
  prod:
    endpoints: ["p1:1", "p2:1"]
    tls: { ca: ~/localhost.cert.pem, cert: ~/localhost.cert.pem, key: ~/localhost.key.pem, insecureSkipVerify: true }
    user: ops
    passwordCommand: "echo secret&& echo notes"
    namespace: team/
    readOnly: true
    timeout: 9s
`;

describe("CLI contexts (named connection settings)", () => {
  let folder: string;
  let path: string;
  const variables = (extra = {}) => ({ HOME: fixtures, METASTORE_CONFIG: path, ...extra });
  const resolve = (flags: ConnectionFlagValues, extra = {}) =>
    toConnectOptions(flags, variables(extra), noInput);

  beforeEach(() => {
    folder = fs.mkdtempSync(join(tmpdir(), "metastore-contexts-"));
    path = join(folder, "config.yaml");
    fs.writeFileSync(path, contexts, { mode: 0o600 });
  });
  afterEach(() => fs.rmSync(folder, { recursive: true }));

  it("supply the endpoints, user, namespace, timeout and TLS settings if no flag is given", async () => {
    const { endpoints, user, namespace, readOnly, timeoutMs, tls } = await resolve({});
    assert.deepEqual(
      [endpoints, user, namespace, readOnly, timeoutMs],
      ["p1:1,p2:1", { name: "ops", password: "secret" }, "team/", true, 9_000],
    );
    assert.deepEqual(tls?.key, fs.readFileSync(join(fixtures, "localhost.key.pem")));
    assert.equal((await resolve({ "force-write": true })).readOnly, undefined);
  });

  it("have lower precedence than environment variables, which have lower precedence than flags", async () => {
    const [named, listed] = [{ METASTORE_CONTEXT: "dev" }, { ETCDCTL_ENDPOINTS: "variable:1" }];
    assert.equal((await resolve({}, named)).endpoints, "dev:1");
    assert.equal((await resolve({}, { ...named, ...listed })).endpoints, "variable:1");
    assert.equal((await resolve({ context: "prod" }, { ...named, ...listed })).endpoints, "p1:1,p2:1");
    assert.equal((await resolve({ context: "prod", endpoints: ["flag:1"] }, listed)).endpoints, "flag:1");
    const overrides = { METASTORE_TIMEOUT: "2s", METASTORE_PASSWORD: "other" };
    const { timeoutMs, user } = await resolve({}, overrides);
    assert.deepEqual([timeoutMs, user?.password], [2_000, "other"]);
    assert.equal((await resolve({ timeout: "1s" }, overrides)).timeoutMs, 1_000);
    assert.equal((await resolve({ "insecure-skip-tls-verify": false })).tls?.insecureSkipVerify, false);
  });

  it("never send their credentials to endpoints that come from a flag or an environment variable", async () => {
    const [flag, variable] = [{ endpoints: ["x:1"] }, { METASTORE_ENDPOINTS: "x:1" }];
    for (const { user, tls, namespace } of [await resolve(flag), await resolve({}, variable)])
      assert.deepEqual([user, tls, namespace], [undefined, undefined, undefined]);
    const named = { METASTORE_CONTEXT: "prod" };
    for (const options of [
      await resolve({ ...flag, context: "prod" }),
      await resolve({}, { ...variable, ...named }),
    ]) {
      const { user, tls, readOnly, namespace } = options;
      assert.deepEqual(
        [user, tls?.cert, tls?.key, tls?.insecureSkipVerify],
        [undefined, undefined, undefined, false],
      );
      assert.deepEqual([readOnly, namespace], [true, "team/"]);
    }
    const unattended = new AbortController().signal;
    for (const flags of [{ ...flag, context: "prod", user: "ops" }, { user: "another" }])
      await assert.rejects(toConnectOptions(flags, variables(), noInput, unattended), /no password for user/);
  });

  it("protect their addresses if they are read-only, however a command names them", async () => {
    for (const address of ["p1:1", "HTTP://P2:1/", "x:1,p2:1"]) {
      assert.equal((await resolve({ endpoints: [address] })).readOnly, true, address);
      assert.equal((await resolve({}, { ETCDCTL_ENDPOINTS: address })).readOnly, true, address);
      assert.equal((await resolve({ endpoints: [address], context: "dev" })).readOnly, true, address);
      assert.equal((await resolve({ endpoints: [address], "force-write": true })).readOnly, undefined);
    }
    assert.equal((await toConnectOptionsFor("p1:1", {}, variables(), noInput)).readOnly, true);
    for (const other of ["p1:2", "dev:1"])
      assert.equal((await resolve({ endpoints: [other] })).readOnly, undefined);
    fs.writeFileSync(path, "contexts: { local: { endpoints: [localhost], readOnly: true } }");
    assert.equal((await resolve({})).readOnly, true);
  });

  it("allow writes to the addresses of a read-only context if they list those too and are chosen", async () => {
    fs.writeFileSync(path, contexts.replace("dev:1", "p1:1"));
    for (const flags of [{ context: "dev" }, { context: "dev", endpoints: ["p1:1"] }])
      assert.equal((await resolve(flags)).readOnly, undefined);
    assert.equal((await resolve({ endpoints: ["p1:1"] })).readOnly, true);
  });

  it("do not use credentials from environment variables that also name other endpoints", async () => {
    const other = { ETCDCTL_ENDPOINTS: "x:1", ETCDCTL_USER: "a:b", ETCDCTL_INSECURE_SKIP_TLS_VERIFY: "1" };
    const { endpoints, user, tls } = await resolve({ context: "dev" }, other);
    assert.deepEqual([endpoints, user, tls], ["dev:1", undefined, undefined]);
  });

  it("are distinguished from endpoint lists in an argument that accepts both, and use their own credentials", async () => {
    const of = (cluster: string) =>
      toConnectOptionsFor(cluster, { user: "a:b" }, variables({ METASTORE_CONTEXT: "prod" }), noInput);
    assert.deepEqual([(await of("prod")).user?.name, (await of("dev")).user], ["ops", undefined]);
    for (const list of ["a:1,b:1", "10.0.0.1", "https://a"]) {
      const { endpoints, user, namespace } = await of(list);
      assert.deepEqual([endpoints, user?.name, namespace], [list, "a", undefined]);
    }
    await assert.rejects(of("prdo"), /no context named "prdo"/);
  });

  it("cause an error if the context name is unknown or empty, or if --config names a missing file", async () => {
    for (const context of ["none", "", "constructor"])
      await assert.rejects(resolve({ context }), /there is no context named/);
    await assert.rejects(resolve({ config: join(folder, "none") }), /does not exist/);
  });

  it("are the same however the file was saved, and may have a user with a colon", async () => {
    const text = contexts.replace("user: ops", "user: system:ops");
    const windows = `\ufeff${text}\n\n`.replaceAll("\n", "\r\n");
    for (const content of [text, windows, Buffer.from(windows, "utf16le")]) {
      fs.writeFileSync(path, content);
      assert.equal((await resolve({ context: "prod" })).user?.name, "system:ops");
    }
  });

  it("are rejected if their config file is invalid", async () => {
    for (const [content, problem] of [
      [contexts.replace("readOnly", "readonly"), /prod\.readonly is unknown/],
      [contexts.replace("readOnly: true", "readOnly: yes"), /prod\.readOnly must be true or false/],
      [Buffer.from(`${contexts}# café`, "latin1"), /config\.yaml is not UTF-8 text/],
      ["contexts: { a: {} }", /a has no endpoints/],
      ["contexts: [secret", /invalid config file (?!.*secret)/s],
    ] as const) {
      fs.writeFileSync(path, content);
      await assert.rejects(resolve({}), problem);
    }
  });

  it("are rejected if their config file is accessible to other users", async function () {
    skipIf(this, missing.fileModes);
    fs.chmodSync(path, 0o640);
    await assert.rejects(resolve({}), /accessible to other users \(mode 0640\)/);
  });

  it("are saved through a symbolic link, with mode 0600 and with the user's comments", async function () {
    skipIf(this, missing.fileModes);
    const link = join(folder, "link.yaml");
    fs.symlinkSync(path, link);
    await updateConfig(link, (document) => document.set("current", "dev"));
    assert.match(fs.readFileSync(path, "utf8"), /^# My clusters\ncurrent: dev\n/);
    assert.equal(fs.statSync(path).mode & 0o777, 0o600);
  });

  it("stay unchanged if an update fails", async () => {
    await assert.rejects(
      updateConfig(path, () => assert.fail("injected")),
      /injected/,
    );
    assert.deepEqual([fs.readFileSync(path, "utf8"), fs.readdirSync(folder)], [contexts, ["config.yaml"]]);
  });

  it("are updated without losing a concurrent change by another process that holds the config file's lock", async () => {
    fs.writeFileSync(`${path}.lock`, contexts.replace("dev:1", "new:1"), { mode: 0o600 });
    const updated = updateConfig(path, (document) => document.set("current", "dev"));
    fs.renameSync(`${path}.lock`, path);
    await updated;
    const { current, contexts: all } = readContexts(path);
    assert.deepEqual([current, all.get("dev")?.endpoints], ["dev", ["new:1"]]);
  });

  it("report an error if their password command fails, prints nothing or never stops printing", async function () {
    skipIf(this, missing.posixShell);
    await assert.rejects(runPasswordCommand("echo secret; exit 3"), /command exited with code 3$/);
    await assert.rejects(runPasswordCommand("true"), /printed no password/);
    await assert.rejects(runPasswordCommand("exec yes 2>/dev/null"), /printed more than/);
  });

  it("in the developer's own config file are not visible to the tests", () => {
    const hidden = configPathOf(undefined, { ...process.env, XDG_CONFIG_HOME: folder })!;
    assert.ok(!hidden.startsWith(folder) && !fs.existsSync(hidden));
    assert.equal(configPathOf(undefined, { HOME: folder }), join(folder, ".config/metastore/config.yaml"));
  });
});
