/** Checks the rule of docs/guides/contexts.md for every combination of flags, variables and contexts. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { commandLines } from "../../../../../src/cli/doctor/command-lines.ts";
import { childEnvironment } from "../../../../../src/cli/framework/contexts/forwarding.ts";
import {
  type ClusterFlags,
  type ClusterSettings,
  resolveCluster,
} from "../../../../../src/cli/framework/contexts/selection.ts";
import { withEnvironment } from "../../../../../src/client/client.ts";

type Variables = Record<string, string>;

/** Every credential has the name of its source. */
const credentials = (prefix: string): Variables =>
  Object.fromEntries(["USER", "PASSWORD", "CERT", "KEY"].map((name) => [`${prefix}_${name}`, `/${prefix}`]));

const context = (name: string) => ({
  endpoints: [`${name}:1`],
  tls: { cert: `/${name}`, key: `/${name}` },
  user: `/${name}`,
  passwordCommand: `/${name}`,
  namespace: name,
  readOnly: true,
});

/** Returns every object that merges one choice from each list. */
function combinations<T extends object>(...lists: readonly (readonly T[])[]): T[] {
  return lists.reduce<T[]>(
    (all, list) => all.flatMap((each) => list.map((choice) => ({ ...each, ...choice }))),
    [{} as T],
  );
}

const sourcesOf = ({ user, passwordCommand, tls }: ClusterSettings) =>
  [user?.name, user?.password ?? passwordCommand, tls?.cert, tls?.key].map((text) => text && basename(text));

/** Returns the source that the guide allows for the credentials, if any. */
function expectedSource(flags: ClusterFlags, variables: Variables, current: string | undefined) {
  const { METASTORE_ENDPOINTS, ETCDCTL_ENDPOINTS, METASTORE_CONTEXT, METASTORE_USER, ETCDCTL_USER } =
    variables;
  const listed = METASTORE_ENDPOINTS ?? ETCDCTL_ENDPOINTS;
  const address = flags.endpoints?.[0] ?? (flags.context ? undefined : listed);
  const name = flags.context ?? METASTORE_CONTEXT ?? current;
  if (address === undefined && name !== undefined)
    return METASTORE_USER && !listed && name === (METASTORE_CONTEXT ?? current) ? "METASTORE" : name;
  const owner = METASTORE_ENDPOINTS ?? METASTORE_CONTEXT ?? ETCDCTL_ENDPOINTS ?? (current && `${current}:1`);
  if (METASTORE_USER && (owner ?? address) === address) return "METASTORE";
  return ETCDCTL_USER && (ETCDCTL_ENDPOINTS ?? address) === address ? "ETCDCTL" : undefined;
}

describe("The resolution of a cluster's settings", () => {
  let folder: string;
  const configOf = (current?: string): Variables => ({ METASTORE_CONFIG: join(folder, `${current}.yaml`) });

  before(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-resolution-"));
    for (const current of [undefined, "a"]) {
      const content = JSON.stringify({ current, contexts: { a: context("a"), b: context("b") } });
      writeFileSync(configOf(current)["METASTORE_CONFIG"]!, content, { mode: 0o600 });
    }
  });
  after(() => rmSync(folder, { recursive: true }));

  for (const current of [undefined, "a"]) {
    it(`uses only the credentials of the chosen servers, also in a child process, ${current ? "with" : "without"} a current context`, async () => {
      const allFlags = combinations<ClusterFlags>(
        [{}, { endpoints: ["m:1"] }, { endpoints: ["e:1"] }, { endpoints: ["x:1"] }],
        [{}, { context: "a" }, { context: "b" }],
      );
      const allVariables = combinations<Variables>(
        [configOf(current)],
        [{}, { METASTORE_ENDPOINTS: "m:1" }],
        [{}, { ETCDCTL_ENDPOINTS: "e:1" }],
        [{}, { METASTORE_CONTEXT: "b" }],
        [{}, credentials("METASTORE")],
        [{}, credentials("ETCDCTL")],
      );
      for (const flags of allFlags) {
        for (const variables of allVariables) {
          const title = JSON.stringify({ flags, variables });
          const listed = variables["METASTORE_ENDPOINTS"] ?? variables["ETCDCTL_ENDPOINTS"];
          const address = flags.endpoints?.[0] ?? (flags.context ? undefined : listed);
          const name = flags.context ?? variables["METASTORE_CONTEXT"] ?? (address ? undefined : current);
          const source = expectedSource(flags, variables, current);
          const own = await resolveCluster(flags, variables);
          for (const cluster of [own, await resolveCluster({}, await childEnvironment(flags, variables))]) {
            assert.deepEqual(
              [cluster.endpoints, cluster.namespace, cluster.readOnly, ...sourcesOf(cluster)],
              [address ?? (name && `${name}:1`), name, name && true, source, source, source, source],
              title,
            );
          }
        }
      }
    });
  }

  it("sends the credentials of variables to some of their endpoints, but not to more, and not without their TLS", async () => {
    const variables = { METASTORE_ENDPOINTS: "https://a:2379, https://b:2379/", METASTORE_USER: "u:p" };
    const isSent = async (endpoints: string, more = {}) =>
      (await resolveCluster({ endpoints: [endpoints] }, { ...variables, ...more })).user !== undefined;
    for (const own of ["https://b", "https://b:2379,https://a:2379"]) assert.ok(await isSent(own), own);
    for (const other of ["https://a,https://c", "https://a:2380", "http://a:2379", "a:2379"])
      assert.ok(!(await isSent(other)), other);
    assert.ok(await isSent("a:2379", { METASTORE_CACERT: "ca.pem" }));
  });

  it("takes only a password without a user from the environment for another context than the default one", async () => {
    const resolve = (variables: Variables) =>
      resolveCluster({ context: "b" }, { ...configOf(), ...variables });
    const password = { METASTORE_PASSWORD: "p" };
    assert.equal((await resolve(password)).user?.password, "p");
    for (const owner of [{ METASTORE_USER: "u" }, { METASTORE_CONTEXT: "a" }, { ETCDCTL_ENDPOINTS: "e:1" }])
      assert.equal((await resolve({ ...password, ...owner })).user?.password, undefined);
    const { tls, archive } = await resolve({
      ETCDCTL_INSECURE_SKIP_TLS_VERIFY: "1",
      METASTORE_ARCHIVE: "of-a",
    });
    assert.deepEqual([tls?.insecureSkipVerify, archive], [undefined, undefined]);
  });

  it("keeps a password without a user for the current context if that context has a user", async () => {
    const variables = { ...configOf("a"), METASTORE_PASSWORD: "p" };
    const passwordOf = async (context: string) =>
      (await resolveCluster({ context }, variables)).user?.password;
    assert.deepEqual([await passwordOf("a"), await passwordOf("b")], ["p", undefined]);
  });

  it("keeps etcdctl's credentials from the servers of METASTORE_ENDPOINTS in the client library too", () => {
    const variables = { METASTORE_ENDPOINTS: "m:1", ETCDCTL_ENDPOINTS: "e:1", ETCDCTL_USER: "u:p" };
    assert.deepEqual(withEnvironment({}, variables), { endpoints: "m:1" });
  });

  it("keeps the credentials of METASTORE_CONTEXT from the default address of the client library", () => {
    const variables = { METASTORE_CONTEXT: "production", METASTORE_USER: "u:p" };
    assert.deepEqual(withEnvironment({}, variables), { endpoints: "127.0.0.1:2379" });
  });

  it("sends the credentials of the current context's variables to its own addresses only", async () => {
    const variables = { ...configOf("a"), METASTORE_USER: "u:p" };
    const userAt = async (address: string) =>
      (await resolveCluster({ endpoints: [address] }, variables)).user?.name;
    assert.deepEqual(await Promise.all(["https://a:1", "http://a:1", "https://b:1"].map(userAt)), [
      "u",
      undefined,
      undefined,
    ]);
  });

  it("sends them to an address without a scheme if a flag turns TLS on", async () => {
    const variables = { ...configOf("a"), METASTORE_USER: "u:p" };
    const { user } = await resolveCluster({ endpoints: ["a:1"], cacert: "ca.pem" }, variables);
    assert.equal(user?.name, "u");
  });

  it("names the user in doctor's command for a member only if the variables do not apply to its address", async () => {
    const { connected } = await commandLines({}, { METASTORE_ENDPOINTS: "m:1,n:1", METASTORE_USER: "u:p" });
    assert.match(connected(["defrag"], { endpoints: ["n:1"] }), / defrag --endpoints n:1$/);
    assert.match(connected(["defrag"], { endpoints: ["x:1"] }), / defrag --endpoints x:1 --user u$/);
  });
});
