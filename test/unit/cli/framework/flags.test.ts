import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { makeCertificates } from "../../../../src/cli/certs/certificate-directory.ts";
import {
  formatErrorReport,
  toErrorJson,
  toErrorReport,
} from "../../../../src/cli/framework/errors/error-report.ts";
import { CommandError, exitCode } from "../../../../src/cli/framework/errors/exit-codes.ts";
import { suggest } from "../../../../src/cli/framework/errors/suggestion.ts";
import {
  defaultFormat,
  formatOf,
  toConnectOptions,
  withTlsRenewal,
} from "../../../../src/cli/framework/flags.ts";
import { normalizeBooleanFlags } from "../../../../src/cli/framework/input/boolean-flags.ts";
import { parseOwner } from "../../../../src/cli/framework/input/certificate-owner.ts";
import {
  parseWholeNumber,
  targetFlags,
  toTarget,
} from "../../../../src/cli/framework/input/key-range-flags.ts";
import { parseLeaseId } from "../../../../src/cli/framework/input/lease-id.ts";
import { linesOf, readAll, readInput } from "../../../../src/cli/framework/input/stdin.ts";
import { isReadable } from "../../../../src/cli/framework/output/broken-pipe.ts";
import { between, CompactedError, fromKey, MetaStoreError, prefix } from "../../../../src/client/index.ts";
import { AssertionError } from "../../../../src/lib/assert.ts";
import { grpcCode, StorageFailure, UsageError } from "../../../../src/lib/errors.ts";
import { formatDuration, parseDuration } from "../../../../src/lib/settings.ts";
import { settleIo } from "../../../support/harness/polling.ts";

const noFlags = {};
const noInput = async (): Promise<Buffer> => Buffer.alloc(0);

describe("The CLI's handling of its command line and environment", () => {
  it("prefers flags to METASTORE_ variables, and those to ETCDCTL_ variables", async () => {
    const environment = {
      METASTORE_ENDPOINTS: "b:1",
      ETCDCTL_ENDPOINTS: "c:1",
      ETCDCTL_COMMAND_TIMEOUT: "7s",
    };
    const options = await toConnectOptions({ ...noFlags, endpoints: ["a:1"] }, environment, noInput);
    assert.deepEqual([options.endpoints, options.timeoutMs], ["a:1", 7_000]);
    assert.equal((await toConnectOptions(noFlags, environment, noInput)).endpoints, "b:1");
    const etcdctl = { METASTORE_ENDPOINTS: "", ETCDCTL_ENDPOINTS: "c:1" };
    assert.equal((await toConnectOptions(noFlags, etcdctl, noInput)).endpoints, "c:1");
    assert.equal((await toConnectOptions(noFlags, {}, noInput)).endpoints, "127.0.0.1:2379");
    const skips = async (variables: Record<string, string>, flags = {}) =>
      (await toConnectOptions(flags, variables, noInput)).tls?.insecureSkipVerify;
    const on = { ETCDCTL_INSECURE_SKIP_TLS_VERIFY: "1" };
    assert.equal(await skips(on), true);
    assert.equal(await skips(on, { "insecure-skip-tls-verify": false }), undefined);
    const off = { METASTORE_INSECURE_SKIP_TLS_VERIFY: "false", ...on };
    for (const none of [{}, off, { METASTORE_INSECURE_SKIP_TLS_VERIFY: "" }])
      assert.equal(await skips(none), undefined);
    const invalid = { METASTORE_INSECURE_SKIP_TLS_VERIFY: "yes" };
    await assert.rejects(skips(invalid), /invalid INSECURE_SKIP_TLS_VERIFY environment variable: "yes"/);
  });

  it("reads the certificate files again for a later connection, so that a running command gets renewed ones", async () => {
    const folder = mkdtempSync(join(tmpdir(), "metastore-renewal-"));
    try {
      const renew = () => makeCertificates([parseOwner("a")], { folder, days: 1, isOverwriting: true });
      const files = {
        cacert: join(folder, "ca.pem"),
        cert: join(folder, "a.pem"),
        key: join(folder, "a.key"),
      };
      await renew();
      const { tls } = withTlsRenewal(await toConnectOptions(files, {}, noInput));
      assert.ok(typeof tls === "function");
      const first = await tls();
      await renew();
      const second = await tls();
      assert.notDeepEqual(second.cert, first.cert);
      assert.deepEqual(second.cert, readFileSync(files.cert));
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it("reads the password from --user, a file or the environment, and fails without one", async () => {
    const readPassword = async (): Promise<Buffer> => Buffer.from("secret\n");
    const user = async (flags: object, environment: Record<string, string> = {}) =>
      (await toConnectOptions({ ...noFlags, ...flags }, environment, readPassword)).user;
    assert.deepEqual(await user({ user: "a:b:c" }), { name: "a", password: "b:c" });
    assert.deepEqual(await user({ user: "a", "password-file": "-" }), { name: "a", password: "secret" });
    assert.deepEqual(await user({ user: "a" }, { METASTORE_PASSWORD: "x" }), { name: "a", password: "x" });
    await assert.rejects(user({ user: "a" }), UsageError);
    const withOld = { METASTORE_USER: "a", METASTORE_PASSWORD: "old" };
    assert.deepEqual(await user({ "password-file": "f" }, withOld), { name: "a", password: "secret" });
    for (const [flags, environment] of [
      [{ user: "system:api", "password-file": "f" }, {}],
      [{ "password-file": "f" }, { METASTORE_USER: "system:api" }],
    ] as const)
      assert.deepEqual(await user(flags, environment), { name: "system:api", password: "secret" });
    for (const [flags, environment] of [
      [{ user: "alice:hers" }, withOld],
      [{ user: "alice:hers" }, { ETCDCTL_PASSWORD: "old" }],
      [{}, { ...withOld, METASTORE_USER: "alice:hers" }],
      [{}, { ETCDCTL_USER: "alice:hers", ETCDCTL_PASSWORD: "old" }],
    ] as const)
      assert.deepEqual(await user(flags, environment), { name: "alice", password: "hers" });
    await assert.rejects(user({ "password-file": "f" }), /requires --user/);
    await assert.rejects(toConnectOptions({ ...noFlags, cert: "x" }, {}, noInput), /must be used together/);
  });

  it("chooses the output format from the flag, then the environment, then the type of stdout", () => {
    assert.equal(defaultFormat(undefined, true, {}), "table");
    assert.equal(defaultFormat(undefined, false, {}), "simple");
    assert.equal(defaultFormat(undefined, true, { METASTORE_OUTPUT: "jsonl" }), "jsonl");
    assert.equal(defaultFormat(undefined, true, { METASTORE_CONTENT_TYPE: "json" }), "json");
    assert.equal(defaultFormat(undefined, true, { ETCDCTL_WRITE_OUT: "json" }), "json");
    assert.equal(defaultFormat(undefined, true, { ETCDCTL_WRITE_OUT: "fields" }), "table");
    assert.equal(defaultFormat("simple", true, { METASTORE_OUTPUT: "json" }), "simple");
    for (const argv of [
      ["-o", "json"],
      ["-ojson"],
      ["-w=json"],
      ["--output=json"],
      ["--write-out", "json"],
    ]) {
      assert.equal(formatOf(["get", ...argv], false, {}), "json", argv.join(" "));
    }
    assert.equal(formatOf(["put", "k", "--", "--json"], false, {}), "simple");
  });

  it("parses durations, lease ids and whole numbers, and rejects invalid ones", () => {
    assert.deepEqual(
      ["200ms", "5s", "1h30m", "2", "1.5s"].map(parseDuration),
      [200, 5_000, 5_400_000, 2_000, 1_500],
    );
    assert.deepEqual([250, 1_500, 5_000].map(formatDuration), ["250ms", "1.5s", "5s"]);
    for (const text of ["", "5x", "-1s", "s", "1s2"]) assert.throws(() => parseDuration(text), UsageError);
    assert.equal(parseLeaseId("694d5765fc71500b"), 0x694d5765fc71500bn);
    assert.equal(parseLeaseId("0xffffffffffffffff"), -1n);
    for (const text of ["", "xyz", "1".repeat(17)]) assert.throws(() => parseLeaseId(text), UsageError);
    assert.equal(parseWholeNumber("42", "N"), 42);
    for (const text of ["", "-1", "1.5", "9007199254740993"]) {
      assert.throws(() => parseWholeNumber(text, "N"), UsageError);
    }
  });

  it("accepts a value for a boolean flag, and lets the last occurrence win", () => {
    const words = (...argv: string[]) => normalizeBooleanFlags(argv, targetFlags);
    assert.deepEqual(words("a", "--prefix", "--prefix=false"), ["a"]);
    assert.deepEqual(words("a", "--prefix=0", "--prefix=1"), ["a", "--prefix"]);
    assert.deepEqual(words("--prefix=f", "--", "--prefix=t"), ["--", "--prefix=t"]);
  });

  it("lets a later --yes=false override an earlier -y, even in combined short flags such as -qy", () => {
    const flags = {
      yes: { type: "boolean", char: "y" },
      quiet: { type: "boolean", char: "q" },
      output: { type: "option", char: "o" },
    };
    const words = (...argv: string[]) => normalizeBooleanFlags(argv, flags);
    assert.deepEqual(words("-y", "--yes=false"), []);
    assert.deepEqual(words("--yes", "-y=0"), []);
    assert.deepEqual(words("-qy", "--yes=false"), ["-q"]);
    assert.deepEqual(words("-yo", "json", "--yes=false"), ["-o", "json"]);
    assert.deepEqual(words("-qyojson", "--yes=false"), ["-q", "-ojson"]);
    assert.deepEqual(words("-yesterday", "--yes=false"), ["-yesterday"]);
    assert.deepEqual(words("--yes=false", "-y"), ["-y"]);
  });

  it("turns key arguments into a key or a range, and rejects an end key combined with --prefix", () => {
    const helpers = { prefix, fromKey, between };
    const none = { prefix: false, "from-key": false };
    assert.deepEqual(toTarget(helpers, Buffer.from("k"), undefined, none), Buffer.from("k"));
    assert.deepEqual(toTarget(helpers, Buffer.from("a"), Buffer.from("c"), none), between("a", "c"));
    assert.deepEqual(toTarget(helpers, Buffer.from(""), undefined, { ...none, prefix: true }), prefix(""));
    assert.throws(() => toTarget(helpers, Buffer.from(""), undefined, none), UsageError);
    assert.throws(
      () => toTarget(helpers, Buffer.from("a"), Buffer.from("c"), { ...none, prefix: true }),
      UsageError,
    );
  });

  it("tells whether a file descriptor is open for reading by parsing its /proc fdinfo entry", () => {
    assert.equal(isReadable("pos:\t0\nflags:\t0100000\n"), true);
    assert.equal(isReadable("pos:\t0\nflags:\t0100001\n"), false);
    assert.equal(isReadable("pos:\t0\nflags:\t02\n"), true);
    assert.equal(isReadable(""), false);
  });

  it("suggests the closest command, if any is close enough", () => {
    assert.equal(suggest("gett", ["get", "put"]), "get");
    assert.equal(suggest("something", ["get", "put"]), undefined);
    assert.equal(suggest("revision", ["rev", "limit"]), "rev");
    assert.equal(suggest("snap", ["s", "snapshot"]), "snapshot");
    for (const short of ["kv", "run"]) assert.equal(suggest(short, ["rm"]), undefined);
  });
});

describe("stdin input", () => {
  it("reads to the end as bytes, even if the data arrives late and in pieces", async () => {
    const stream = new PassThrough();
    const read = readAll(stream, "stdin");
    stream.write(Buffer.from([0xff]));
    void settleIo().then(() => stream.end(Buffer.from([0x00, 0x0a])));
    assert.deepEqual(await read, Buffer.from([0xff, 0x00, 0x0a]));
  });

  it("stops reading an endless input after 128 MiB", async () => {
    const chunk = Buffer.alloc(2 ** 20, "a");
    let count = 0;
    async function* endless(): AsyncGenerator<Buffer> {
      for (count = 1; ; count++) yield chunk;
    }
    await assert.rejects(readAll(endless(), "big.iso"), /big\.iso is larger than 128 MiB/);
    assert.equal(count, 129);
    await assert.rejects(Array.fromAsync(linesOf(endless(), "stdin")), /a line of stdin is larger/);
  });

  it("splits lines at line feeds only", async () => {
    const pieces = ["put a one\rdel b\r", "\nput c \u2028\u0085", "d\n\n", "last"].map((piece) =>
      Buffer.from(piece),
    );
    const lines: string[] = [];
    for await (const line of linesOf(PassThrough.from(pieces), "stdin")) lines.push(line);
    assert.deepEqual(lines, ["put a one\rdel b", "put c \u2028\u0085d", "", "last"]);
  });

  it("fails with a usage error if an input file cannot be read", async () => {
    await assert.rejects(readInput("no/such/file"), UsageError);
  });
});

describe("CLI error reports", () => {
  const failure = (grpc: number, message: string, outcome: "unknown" | "not-applied" = "not-applied") =>
    new MetaStoreError({ grpc, message, endpoint: "h:1", outcome });

  it("map each kind of error to its exit code", () => {
    const cases: [unknown, number][] = [
      [new UsageError("x", "y"), exitCode.usage],
      [new CommandError("NOT_FOUND", exitCode.notFound, "x"), exitCode.notFound],
      [failure(grpcCode.unavailable, "connect ECONNREFUSED 127.0.0.1:1"), exitCode.unavailable],
      [failure(grpcCode.deadlineExceeded, "x"), exitCode.unavailable],
      [failure(grpcCode.unavailable, "etcdserver: no leader"), exitCode.unavailable],
      [failure(grpcCode.permissionDenied, "etcdserver: permission denied"), exitCode.forbidden],
      [failure(grpcCode.invalidArgument, "etcdserver: user name is empty"), exitCode.forbidden],
      [failure(grpcCode.resourceExhausted, "etcdserver: mvcc: database space exceeded"), exitCode.noSpace],
      [failure(grpcCode.notFound, "etcdserver: requested lease not found"), exitCode.notFound],
      [new CompactedError(5, "h:1"), exitCode.compacted],
      [failure(grpcCode.invalidArgument, "etcdserver: request is too large"), exitCode.runtime],
      [new AssertionError("x"), exitCode.assertion],
      [new StorageFailure("x", "y"), exitCode.storageFailure],
      [new Error("x"), exitCode.runtime],
      ["x", exitCode.runtime],
    ];
    for (const [error, expected] of cases)
      assert.equal(toErrorReport(error).exitCode, expected, String(error));
  });

  it("state what failed, why, and what to do", () => {
    const report = toErrorReport(failure(grpcCode.unavailable, "connect ECONNREFUSED 127.0.0.1:1"));
    assert.equal(
      formatErrorReport(report),
      "Error: cannot reach h:1\nWhy:   connection refused: nothing is listening at that address\n" +
        'Try:   check that the server is running and that --endpoints names it, or run "metastore doctor"\n',
    );
    const offline = "connect ENETUNREACH 192.0.2.1:2379 - Local (0.0.0.0:0)";
    assert.equal(toErrorReport(failure(grpcCode.unavailable, offline)).why, "no route to the host");
  });

  it("suggest checking the quorum, not a longer timeout, if there is no leader", () => {
    const hintOf = (text: string): string => toErrorReport(failure(grpcCode.unavailable, text)).hint ?? "";
    for (const text of ["no leader", "request timed out, possibly due to connection lost"]) {
      assert.match(hintOf(`etcdserver: ${text}`), /^run "metastore doctor"/);
      assert.doesNotMatch(hintOf(`etcdserver: ${text}`), /--timeout/);
    }
    const { message, why } = toErrorReport(failure(grpcCode.unavailable, "etcdserver: leader changed"));
    assert.match(message, / cannot serve the request right now$/);
    assert.equal(why, "etcdserver: leader changed");
    const late = toErrorReport(failure(grpcCode.deadlineExceeded, "x")).hint ?? "";
    assert.match(late, /a majority of the members .* If all members are running, increase --timeout$/);
    assert.match(
      hintOf("etcdserver: unhealthy cluster"),
      /remove it with "metastore member remove" before adding another/,
    );
  });

  it("say that the request may have been applied if its outcome is unknown", () => {
    const report = toErrorReport(failure(grpcCode.unavailable, "etcdserver: request timed out", "unknown"));
    assert.match(formatErrorReport(report), /may have been applied/);
    const { error } = JSON.parse(toErrorJson(report));
    assert.deepEqual([error.outcome, error.etcdCode, error.code], ["unknown", "timeout", "UNAVAILABLE"]);
  });
});
