/**
 * Runs every command that has connection flags against servers that record the passwords and certificates that they
 * receive. test/unit/cli/framework/contexts/resolution.test.ts has all combinations of the settings.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import {
  createSecureServer,
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from "node:http2";
import type { AddressInfo, Socket } from "node:net";
import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import type { Command } from "@oclif/core";
import { makeCertificates } from "../../../src/cli/certs/certificate-directory.ts";
import { parseOwner } from "../../../src/cli/framework/input/certificate-owner.ts";
import { commands } from "../../../src/program.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";
import { run, withFlags } from "./in-process.ts";

/** These need stdin, a terminal or a signal. test/integration/contexts runs `batch`. */
const exempt = ["batch", "browse", "archive run", "record"];

/** The arguments of the commands that do not connect if each required argument is "1". DIR is a temporary directory. */
const argumentsOf: Record<string, string> = {
  "archive verify": "DIR",
  bench: "put --total 1",
  "cluster resize": "1 --wait 0",
  "cluster status": "--once",
  del: "k",
  diff: "k --rev 1",
  elect: "k v",
  export: "k --prefix",
  get: "k",
  import: "DIR/keys.yaml --yes",
  "member add": "new --peer-urls http://127.0.0.1:1",
  "member replace": "m --name new --peer-urls http://127.0.0.1:1",
  "member update": "m --peer-urls http://127.0.0.1:1",
  mirror: "--prefix k --once --yes",
  put: "k v",
  "quota set": "k --max-keys 1",
  resume: "DIR/keys.plan",
  "role grant": "r read k",
  "role revoke": "r k",
  rollback: "--prefix k --rev 1 --yes",
  run: "k/ -- true",
  "snapshot save": "DIR/backup.snap",
  txn: "DIR/txn.yaml",
  undo: "2 k --yes",
  "user add": "u --no-password",
  "user password": "u --new-password-file DIR/keys.yaml",
  watch: "k",
};

interface Situation {
  readonly title: string;
  /** The flag that chooses the server. CHOSEN and OTHER are the addresses of two servers. */
  readonly flag: readonly ["--endpoints", "CHOSEN"] | readonly ["--context", string];
  readonly variables: Record<string, string>;
  /** The source of the certificate and the password that the chosen server must receive. */
  readonly source: "context" | "variables" | undefined;
}

const credentials = (prefix: string) => ({
  [`${prefix}_USER`]: "u:password-of-variables",
  [`${prefix}_CACERT`]: "DIR/ca.pem",
  [`${prefix}_CERT`]: "DIR/variables.pem",
  [`${prefix}_KEY`]: "DIR/variables.key",
});

const situations: readonly Situation[] = [
  {
    title: "sends the credentials of an etcdctl script to its --endpoints",
    flag: ["--endpoints", "CHOSEN"],
    variables: credentials("ETCDCTL"),
    source: "variables",
  },
  {
    title:
      "sends no credentials to --endpoints if those of the variables and the contexts are for other servers",
    flag: ["--endpoints", "CHOSEN"],
    variables: { ...credentials("METASTORE"), METASTORE_ENDPOINTS: "OTHER", METASTORE_CONTEXT: "other" },
    source: undefined,
  },
  {
    title: "sends only a context's own credentials to its servers if the variables have others",
    flag: ["--context", "chosen"],
    variables: { ...credentials("METASTORE"), ...credentials("ETCDCTL") },
    source: "context",
  },
];

/** Encodes a length-delimited protobuf field of less than 128 bytes. */
const field = (number: number, content: string | Buffer): Buffer =>
  Buffer.concat([Buffer.of(number * 8 + 2, content.length), Buffer.from(content)]);

describe("Every command that connects", function () {
  this.timeout(120_000);
  const original = { ...process.env };
  const closers: (() => void)[] = [];
  const lines = new Map<string, string>();
  let folder: string;

  before(async () => {
    folder = temporaryFolder();
    const owners = ["server=127.0.0.1", "context", "variables"].map(parseOwner);
    await makeCertificates(owners, { folder, days: 1, isOverwriting: false });
    const plan = [
      { format: "metastore plan 2", namespace: "", length: 1 },
      { action: "create", key: "k" },
    ];
    writeFileSync(join(folder, "keys.plan"), plan.map((line) => JSON.stringify(line)).join("\n"));
    writeFileSync(join(folder, "keys.yaml"), "k: v\n");
    writeFileSync(join(folder, "txn.yaml"), 'then: ["put k v"]\n');
    for (const [name, load] of Object.entries(commands)) {
      const { baseFlags, flags, args = {} } = (await load()).default as unknown as typeof Command;
      if (!("password-file" in { ...baseFlags, ...flags } && "cacert" in { ...baseFlags, ...flags }))
        continue;
      const required = Object.values(args).flatMap((arg) => (arg.required ? ["1"] : []));
      if (!exempt.includes(name)) lines.set(name, argumentsOf[name] ?? required.join(" "));
    }
  });

  afterEach(() => {
    for (const name of Object.keys(process.env)) if (!(name in original)) delete process.env[name];
    Object.assign(process.env, original);
    for (const close of closers.splice(0)) close();
  });
  after(cleanUp);

  async function listen(server: Http2Server): Promise<string> {
    server.on("connection", (socket: Socket) => closers.push(() => socket.destroy()));
    closers.push(() => server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /**
   * Starts a server that issues tokens, lists one member at `advertised`, and denies every other call. Without
   * `advertised`, the server has no TLS.
   */
  function startRecorder(record: (text: string) => void, advertised = ""): Promise<string> {
    const [ca, cert, key] = ["ca.pem", "server.pem", "server.key"].map((name) =>
      readFileSync(join(folder, name)),
    );
    const member = Buffer.concat([Buffer.of(8, 1), field(2, "m"), field(4, advertised)]);
    const responses: Record<string, Buffer> = {
      "/etcdserverpb.Auth/Authenticate": field(2, "token"),
      "/etcdserverpb.Cluster/MemberList": Buffer.concat([field(1, Buffer.of(8, 1)), field(2, member)]),
    };
    const tls = { ca, cert, key, requestCert: true, rejectUnauthorized: false };
    const server = (advertised ? createSecureServer(tls) : createServer()) as Http2Server;
    server.on("secureConnection", (socket: TLSSocket) =>
      record(`certificate-of-${socket.getPeerCertificate().subject?.CN}`),
    );
    server.on("stream", (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
      stream.on("error", () => undefined);
      const response = responses[headers[":path"]!];
      const start = { "content-type": "application/grpc" };
      if (response === undefined) {
        const denial = { "grpc-status": "7", "grpc-message": "etcdserver: permission denied" };
        return stream.resume().respond({ ...start, ...denial }, { endStream: true });
      }
      let request = "";
      stream.on("data", (chunk) => {
        request += chunk;
      });
      stream.on("end", () => {
        for (const password of request.match(/password-of-[a-z]+/g) ?? []) record(password);
        if (stream.destroyed || stream.closed) return;
        stream.respond(start, { waitForTrailers: true });
        stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
        stream.end(Buffer.concat([Buffer.of(0, 0, 0, 0, response.length), response]));
      });
    });
    return listen(server);
  }

  for (const { title, flag, variables, source } of situations) {
    it(title, async () => {
      const seen = new Set<string>();
      const advertised = `http://${await startRecorder((text) => seen.add(`${text} in plain text`))}`;
      const words: Record<string, string> = {
        DIR: folder,
        CHOSEN: await startRecorder((text) => seen.add(text), advertised),
        OTHER: await startRecorder((text) => seen.add(`${text} at the other server`), advertised),
      };
      const filled = (text: string): string => text.replace(/DIR|CHOSEN|OTHER/g, (word) => words[word]!);
      const context = (address: string) => ({
        endpoints: [filled(address)],
        tls: { ca: "ca.pem", cert: "context.pem", key: "context.key" },
        user: "u",
        passwordCommand: "echo password-of-context",
      });
      const config = { current: "other", contexts: { chosen: context("CHOSEN"), other: context("OTHER") } };
      writeFileSync(join(folder, "config.yaml"), JSON.stringify(config), { mode: 0o600 });
      const all = {
        ...variables,
        METASTORE_CONFIG: "DIR/config.yaml",
        METASTORE_TIMEOUT: "1m",
        VISUAL: "false",
      };
      for (const [name, value] of Object.entries(all)) process.env[name] = filled(value);

      const expected = [`certificate-of-${source}`, ...(source ? [`password-of-${source}`] : [])];
      const problems: string[] = [];
      for (const [name, args] of lines) {
        seen.clear();
        const choice = name === "mirror" ? ["--from", flag[1], "--to", flag[1]] : flag;
        const { stderr } = await run(withFlags(`${name} ${args}`, choice).map(filled));
        const received = [...seen].sort().join(", ");
        if (received !== expected.join(", ")) problems.push(`${name} sent [${received}]: ${stderr}`);
      }
      assert.ok(lines.size > 50);
      assert.equal(problems.join("\n"), "");
    });
  }
});
