/** The rows of the table of features. They run in this order, so those that write many keys come last. */

import type { Side } from "./side.ts";

/**
 * What a side does: a line for bash, which runs in the member's folder with the variables of {@link Side}, or a function.
 * A function returns the number of its results, and may return its own measurement with it.
 */
export type Work = string | ((side: Side) => Promise<number | { count: number; ms: number }>);

export interface Feature {
  /** The interface and the feature. */
  readonly name: string;
  readonly ours: Work;
  /** The tool that does the same on etcd, and its work. */
  readonly peer?: readonly [tool: string, work: Work];
  /** The name of an earlier row to compare with instead. */
  readonly beside?: string;
  /** The number of results that the work must have. */
  readonly count: "keys" | "calls" | 1;
  /** True if the number of keys does not matter, so that the row runs only with the first one. */
  readonly isShort?: boolean;
  /** Matches each result in the output. The default is a key. */
  readonly result?: RegExp;
  /** Lines for bash that run before and after the work, and are not timed. The results are then those that `after` prints. */
  readonly before?: string;
  readonly after?: string;
  /** True if the lines need a second, empty member, whose address is in `$OTHER`. */
  readonly needsOther?: boolean;
  /** What to measure instead of the elapsed time. */
  readonly measure?: "CPU of the CLI" | "CPU of the CLI and the member";
  /** The highest acceptable ratio. With 100,000 keys, unless the row is short. */
  readonly target?: number;
}

type Options = Partial<Feature>;

const KEY = "app/key-0000001";
/** etcd3's `Isolation.Serializable`, which exists only as a type. Its default level rejects a write to the newest key. */
const SERIALIZABLE = 1;
const VALUE = /value-\d+/g;
/** Each key or value in base64, as etcd's JSON has it. */
const ENCODED = /"key":"/g;
const base64 = (text: string): string => Buffer.from(text).toString("base64");
const keysOf = (prefix: string): string => `etcdctl get ${prefix} --prefix --keys-only --command-timeout 1m`;

/** Returns a row for a command, beside a command of etcdctl unless `theirs` is empty. */
const cli = (name: string, ours: string, theirs: string, options: Options = {}): Feature => ({
  name: `CLI: ${name}`,
  ours: `metastore ${ours}`,
  ...(theirs !== "" && { peer: ["etcdctl", `etcdctl ${theirs}`] }),
  count: "keys",
  ...options,
});
const short = (name: string, ours: string, theirs: string, result: RegExp, options?: Options): Feature =>
  cli(name, ours, theirs, { count: 1, isShort: true, result, target: 6, ...options });

/** Returns a line that sends a request `$CALLS` times on one connection. */
const curl = (path: string, flags = ""): string => `curl -sf ${flags} "$URL${path}#[1-$CALLS]"`;
const post = (path: string, body: object): string => curl(`/v3/${path}`, `-d '${JSON.stringify(body)}'`);
const gets = post("kv/range", { key: base64(KEY) });
const puts = post("kv/put", { key: base64("one"), value: base64("1") });
const txns = post("kv/txn", { success: [{ requestPut: { key: base64("one") } }] });
const grants = post("lease/grant", { TTL: 3_600 });
const range = { key: base64("app/"), range_end: base64("app0") };
const list = `curl -sf -d '${JSON.stringify(range)}' $URL/v3/kv/range`;
/** Returns a line that prints the first `$KEYS` results of a command that does not exit. */
const firstOf = (command: string): string => `grep -a -m $KEYS key- < <(${command})`;

const http = (name: string, ours: string, theirs: string, result: RegExp, options?: Options): Feature => ({
  name,
  ours,
  ...(theirs !== "" && { peer: ["curl", theirs] }),
  count: "calls",
  result,
  ...options,
});

/** Returns work that makes a call `calls` times, and counts the truthy results. */
const repeat =
  (call: (side: Side) => Promise<unknown>, inFlight = 1): Work =>
  async (side) => {
    let [started, count] = [0, 0];
    const loop = async (): Promise<void> => {
      while (started++ < side.calls) if (await call(side)) count++;
    };
    await Promise.all(Array.from({ length: inFlight }, loop));
    return count;
  };
const client = (name: string, ours: Work, theirs: Work | undefined, options?: Options): Feature => ({
  name: `Node client: ${name}`,
  ours,
  ...(theirs && { peer: ["etcd3", theirs] }),
  count: "calls",
  ...options,
});
const clientGets = (name: string, inFlight: number): Feature =>
  client(
    name,
    repeat(async ({ client }) => (await client.get(KEY))?.string().startsWith("value-1 "), inFlight),
    repeat(async ({ etcd3 }) => (await etcd3.get(KEY).string())?.startsWith("value-1 "), inFlight),
  );

/** Returns a row that opens a page of the console, until it shows an element with this role and text. */
const page = (name: string, path: string, role: "treeitem" | "article" | "row", text: RegExp): Feature => ({
  name: `Console: ${name}`,
  count: 1,
  async ours({ browser, url }) {
    await using tab = await (await browser()).newPage();
    const startMs = performance.now();
    await tab.goto(`${url}/ui/${path}`);
    await tab.getByRole(role).filter({ hasText: text }).first().waitFor();
    return { count: 1, ms: performance.now() - startMs };
  },
});

const start: Work = async (side) => {
  const { member, url } = await side.startMember();
  const response = await fetch(`${url}/health`).catch(() => undefined);
  const ms = member.usage().cpuMs;
  await member.stop();
  return { count: Number(response?.ok), ms };
};

const revision = `$(etcdctl endpoint status -w fields | sed -n 's/^"Revision" : //p')`;
const saved = "rm -rf backup.snap restored; etcdctl snapshot save backup.snap";
const isRestored = { before: saved, after: "ls restored", result: /member/g, count: 1 } as const;
const deletion = "etcdctl del app/ --prefix --command-timeout 1m";
const isBack = { after: keysOf("app/") };

export const features: readonly Feature[] = [
  {
    name: "Member: CPU time of a start",
    ours: start,
    peer: ["etcd", start],
    count: 1,
    isShort: true,
    target: 10,
  },
  short("get", `get ${KEY}`, `get ${KEY}`, VALUE),
  short("put", "put one $RANDOM", "put one $RANDOM", /^one$/gm, {
    before: "etcdctl del one",
    after: keysOf("one"),
  }),
  short("del", "del one", "del one", /^1$/gm, { before: "etcdctl put one 1" }),
  short("txn", "txn < txn", "txn < txn", /SUCCESS/g, {
    before: `printf 'mod("${KEY}") > "0"\\n\\nput one 1\\n\\nput one 0\\n\\n' > txn`,
  }),
  short("lease grant", "lease grant 3600", "lease grant 3600", /[0-9a-f]{12,}/g),
  short("member list", "member list", "member list", /default/g),
  short("cluster health", "cluster health", "endpoint health 2>&1", /\bhealthy/g),
  short("user list", "user list", "user list", /alice/g, { before: "etcdctl user add alice:secret || true" }),
  cli("lock", "lock jobs -- echo held", "lock jobs -- echo held", {
    count: 1,
    isShort: true,
    result: /held/g,
  }),
  cli("run", "run service/ -- printenv DB_HOST", "", {
    before: "etcdctl put service/db/host db1",
    count: 1,
    isShort: true,
    result: /^db1$/gm,
    beside: "CLI: get",
    target: 1.3,
  }),
  cli("wait", `wait ${KEY} -o json`, "", { count: 1, isShort: true }),
  cli("history", `history ${KEY}`, "", { count: 1, result: VALUE }),
  cli("get --prefix", "get app/ --prefix", "get app/ --prefix", { target: 0.9 }),
  cli("get --keys-only", "get app/ --prefix --keys-only", "get app/ --prefix --keys-only", { target: 0.9 }),
  ...["json", "jsonl", "table", "yaml"].map((format) =>
    cli(`get -o ${format}`, `get app/ --prefix -o ${format}`, "get app/ --prefix -w json", {
      result: /app\/key-|"key":"YXBw/g,
      target: 0.9,
    }),
  ),
  cli("ls", "ls app/ --limit $KEYS", "get app/ --prefix --keys-only"),
  cli("export", "export app/", "get app/ --prefix -w json", { result: ENCODED, target: 1.2 }),
  cli("watch", "", "", {
    ours: firstOf("metastore watch app/ --prefix --rev 1"),
    peer: ["etcdctl", firstOf("etcdctl watch app/ --prefix --rev 1")],
  }),
  cli("du", "du app/ -o json > sizes", "", {
    count: 1,
    after: `grep -c '"keys":'$KEYS'\\b' sizes`,
    result: /^1$/gm,
  }),
  cli("blame", "blame app/", ""),
  cli("log --keys", "log app/ --keys --limit 0", ""),
  cli("diff", "diff app/ --rev 1 --keys", ""),
  cli("snapshot save", "snapshot save backup.snap", "snapshot save backup.snap", {
    before: "rm -f backup.snap",
    after: "grep -aoE 'app/key-[0-9]{7}' backup.snap | sort -u",
    target: 2,
  }),
  cli("snapshot restore", "snapshot restore backup.snap --data-dir restored", "", {
    ...isRestored,
    peer: ["etcdutl", "etcdutl snapshot restore backup.snap --data-dir restored"],
  }),
  http("CLI: batch of gets", "metastore batch < lines", gets, /value-1|"kvs"/g, {
    before: `seq $CALLS | sed 's,.*,get ${KEY},' > lines`,
    target: 1.5,
  }),
  http("CLI: batch of puts", "metastore batch -o json < lines", puts, /"revision"/g, {
    before: "seq $CALLS | sed 's/^/put one /' > lines",
    target: 1.5,
  }),
  clientGets("gets", 1),
  clientGets("gets, 100 in flight", 100),
  client(
    "puts",
    repeat(async ({ client }) => (await client.put("one", "1")).revision),
    repeat(async ({ etcd3 }) => (await etcd3.put("one").value("1")).header.revision),
  ),
  client(
    "transactions",
    repeat(({ client }) =>
      client.atomic(async (tx) => {
        const pair = await tx.get(KEY);
        tx.put("one", "1");
        return pair;
      }),
    ),
    repeat(({ etcd3 }) =>
      etcd3.stm({ isolation: SERIALIZABLE }).transact(async (tx) => {
        const value = await tx.get(KEY);
        await tx.put("one").value("1");
        return value;
      }),
    ),
  ),
  client(
    "list",
    async ({ client }) => (await client.list("app/").toArray()).map((pair) => pair.string()).length,
    async ({ etcd3 }) => Object.keys(await etcd3.getAll().prefix("app/").strings()).length,
    { count: "keys" },
  ),
  client(
    "watch",
    async ({ client, keys }) => {
      let count = 0;
      for await (const _ of client.watch("app/", { startRevision: 1 })) if (++count === keys) break;
      return count;
    },
    async ({ etcd3, keys }) => {
      let count = 0;
      const watcher = etcd3.watch().prefix("app/").startRevision("1").watcher();
      await new Promise((done, fail) =>
        watcher.on("error", fail).on("put", () => ++count === keys && done(0)),
      );
      await watcher.cancel();
      return count;
    },
    { count: "keys" },
  ),
  http("REST: gets", curl(`/v1/keys/${KEY}`), gets, /value-1|"kvs"/g),
  http("REST: puts", curl("/v1/keys/one", "-i -X PUT -d 1"), puts, /^ETag|"revision"/gim),
  http(
    "REST: transactions",
    curl("/v1/txn", `--json '{"then":[{"put":{"key":"one","value":"1"}}]}'`),
    txns,
    /"succeeded":true/g,
  ),
  http("REST: lease grants", curl("/v1/leases", `--json '{"ttlSeconds":3600}'`), grants, /"id":/gi),
  http(
    "REST: list, in pages",
    `curl -sf $(seq -f "$URL/v1/keys/app/?prefix=true&limit=1000&after=app/key-%07g" -1 1000 $((KEYS - 2)))`,
    list,
    ENCODED,
    { count: "keys" },
  ),
  http("REST: watch", firstOf(`curl -sfN "$URL/v1/watch/app/?prefix=true&revision=1"`), "", ENCODED, {
    count: "keys",
  }),
  http("REST: history", curl(`/v1/history/${KEY}`), "", VALUE),
  http("Gateway: gets", gets, gets, ENCODED),
  http("Gateway: puts", puts, puts, /"revision"/g),
  http("Gateway: transactions", txns, txns, /"succeeded":true/g),
  http("Gateway: lease grants", grants, grants, /"TTL"/g),
  http("Gateway: list", list, list, ENCODED, { count: "keys" }),
  page("keys", "keys?prefix=app/", "treeitem", /key-0000001/),
  page("changes", "changes?prefix=app/", "article", /app\//),
  page("cluster", "cluster", "row", /leader/i),
  cli("doctor", "doctor -o json > findings || [ -s findings ]", "", {
    count: 1,
    after: "cat findings",
    result: /"healthy"/g,
  }),
  cli("import", "import copy.json --yes", "", {
    peer: ["curl", "curl -sf --config copy.curl"],
    before: "etcdctl del copy/ --prefix --command-timeout 1m",
    after: keysOf("copy/"),
  }),
  cli("undo of a deletion", "undo $id --yes", "", {
    before: "id=$(metastore operation); METASTORE_OPERATION=$id metastore del app/ --prefix --yes",
    ...isBack,
    beside: "CLI: import",
    measure: "CPU of the CLI",
    target: 1,
  }),
  cli("rollback of a deletion", "rollback app/ --prefix --rev $rev --yes", "", {
    before: `rev=${revision}; ${deletion}`,
    ...isBack,
    beside: "CLI: import",
    measure: "CPU of the CLI",
  }),
  cli("mirror --once", "mirror --from $URL --to $OTHER --prefix app/ --once --yes", "", {
    before: `ETCDCTL_ENDPOINTS=$OTHER ${deletion}`,
    after: `ETCDCTL_ENDPOINTS=$OTHER ${keysOf("app/")}`,
    beside: "CLI: import",
    needsOther: true,
  }),
  cli("export of deleted, compacted keys", "export app/ --rev $rev", "", {
    // The row waits for the end of the compaction, whose CPU time would otherwise count as the export's.
    before: `[ -e rev ] || { echo ${revision} > rev; ${deletion}
      etcdctl compact ${revision} --physical --command-timeout 150s; }
      rev=$(< rev); if etcdctl get ${KEY} --rev $rev; then exit 1; fi`,
    beside: "CLI: export",
    measure: "CPU of the CLI and the member",
  }),
];
