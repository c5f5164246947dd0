/**
 * Normalizes etcdctl's output before the comparison, by masking values that necessarily differ between any
 * two servers.
 */

/**
 * A replacement that masks one kind of value, with the reason why that value differs. A rule must mask
 * nothing else.
 */
export interface Rule {
  readonly name: string;
  readonly reason: string;
  readonly pattern: RegExp;
  readonly replacement: string;
}

export const rules: readonly Rule[] = [
  {
    name: "address",
    reason: "each server listens on different ports",
    pattern: /(https?:\/\/)?127\.0\.0\.1:\d+/g,
    replacement: "$1<address>",
  },
  {
    name: "ids in json",
    reason: "cluster and member ids are hashes of names and addresses",
    pattern: /"(cluster_id|member_id|leader|ID)":\d+/g,
    replacement: '"$1":<id>',
  },
  {
    name: "ids in fields",
    reason: "cluster and member ids are hashes of names and addresses",
    pattern: /"(ClusterID|MemberID|ID|Leader)" : \d+/g,
    replacement: '"$1" : <id>',
  },
  {
    name: "ids in hex",
    reason: "ids are hashes; the simple and table formats print them as 11 to 16 hex digits",
    pattern: /\b[0-9a-f]{11,16}\b/g,
    replacement: "<id>",
  },
  {
    name: "raft position",
    reason: "Raft terms and indexes also count internal entries",
    pattern: /"(raft_?[Tt]erm|raftIndex|raftAppliedIndex)":\d+/g,
    replacement: '"$1":<position>',
  },
  {
    name: "raft position in fields",
    reason: "Raft terms and indexes also count internal entries",
    pattern: /"(Raft\w+)" : \d+/g,
    replacement: '"$1" : <position>',
  },
  {
    name: "version and sizes",
    reason:
      "the server version differs, and the database size depends on the engine; a key's version is a number and is not masked",
    pattern: /"(version|dbSize|dbSizeInUse)":("[^"]*"|(?<=Size.*)\d+)/g,
    replacement: '"$1":<own>',
  },
  {
    name: "version and sizes in fields",
    reason: "the server version differs, and the database size depends on the engine",
    pattern: /"(Version|DBSize\w*)" : ("[^"]*"|(?<=Size.*)\d+)/g,
    replacement: '"$1" : <own>',
  },
  {
    name: "table width",
    reason:
      "column widths depend on values that other rules mask; the pattern matches the UTF-8 bytes of box-drawing characters",
    pattern: /(?:\xe2\x94\x80)+| *\xe2\x94\x82 */g,
    replacement: "|",
  },
  {
    name: "status line",
    reason:
      "the table and simple formats of endpoint status also contain the database size, the Raft term and the indexes",
    pattern: /(?:[\d.]+ [kM]?B[,|] ?){2}\d+%(.*?(?:(?:true|false)[,|] ?){2})\d+[,|] ?\d+[,|] ?\d+/g,
    replacement: "<own>$1<position>",
  },
  {
    name: "durations",
    reason: "durations depend on timing",
    pattern: /(took (?:= )?|remaining\(|"took":")[\d.]+\S{0,2}s/g,
    replacement: "$1<time>",
  },
  {
    name: "remaining ttl in json",
    reason: "the remaining TTL depends on timing; the granted TTL is not masked",
    pattern: /"ttl":\d+,"granted/g,
    replacement: '"ttl":<time>,"granted',
  },
  {
    name: "remaining ttl in fields",
    reason: "the remaining TTL depends on timing",
    pattern: /"TTL" : \d+\n/g,
    replacement: '"TTL" : <time>\n',
  },
  {
    name: "attached keys",
    reason: "etcd lists the keys of a lease in Go's map iteration order",
    pattern: /attached keys\(\[([^\]]*)\]\)/g,
    replacement: "attached keys($1)",
  },
  {
    name: "timestamps",
    reason: "etcdctl logs errors with a timestamp and a source location",
    pattern: /"ts":"[^"]*"|"caller":"[^"]*"/g,
    replacement: "<log>",
  },
];

/** Replaces captured values with their names, and applies all rules. */
export function normalise(text: string, captured: ReadonlyMap<string, string>): string {
  let out = text;
  for (const [name, value] of captured) {
    out = out.replaceAll(value, `<${name}>`).replaceAll(String(BigInt(`0x${value}`)), `<${name}>`);
  }
  for (const rule of rules) out = out.replace(rule.pattern, rule.replacement);
  return sortAttachedKeys(out);
}

function sortAttachedKeys(text: string): string {
  return text
    .replace(
      /attached keys\(([^)]*)\)/g,
      (_, keys: string) => `attached keys(${keys.split(" ").sort().join(" ")})`,
    )
    .replace(/"keys":\[([^\]]*)\]/g, (_, keys: string) => `"keys":[${keys.split(",").sort().join(",")}]`);
}
