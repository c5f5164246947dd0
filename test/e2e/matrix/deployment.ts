/** A cluster of real processes in the configuration of one row, and the operator's actions on it. */

import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  type ConnectOptions,
  connect,
  type Member as ListedMember,
  type MetaStoreClient,
} from "../../../src/client/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { certificate, createCa } from "../../unit/tls/tls-fixture.ts";
import { Command, Member, WAIT_LIMIT_MS } from "../disk/program.ts";
import { directoryFlags, storageFlags } from "../disk/setup.ts";
import type { Row } from "./rows.ts";

const root = { name: "root", password: "matrix password" };

/** A member's place in the cluster, which outlasts its processes. */
interface Seat {
  readonly name: string;
  readonly peerUrl: string;
}

export class Deployment {
  readonly #row: Row;
  readonly #folder: string;
  readonly #securityFlags: string[] = [];
  readonly #members = new Map<Seat, Member>();
  readonly #programs: Command[] = [];
  #options: ConnectOptions = {};
  #seats: Seat[] = [];
  #seatCount = 0;

  constructor(row: Row, folder: string) {
    this.#row = row;
    this.#folder = folder;
  }

  get members(): Member[] {
    return this.#seats.map((seat) => this.#members.get(seat)!);
  }

  get client(): MetaStoreClient {
    return this.members[0]!.client;
  }

  /** Starts a new cluster, and enables authentication if the row has it. */
  async create(): Promise<void> {
    if (this.#row.hasTls) await this.#prepareTls();
    if (this.#row.auth === "jwt") this.#prepareJwt();
    await this.#allocateSeats();
    if (this.#row.auth !== "none") this.#options = { ...this.#options, user: root };
    await this.start();
    if (this.#row.auth === "none") return;
    await this.asAnonymous(async ({ auth }) => {
      await auth.userAdd(root.name, root.password);
      await auth.roleAdd("root");
      await auth.userGrantRole(root.name, "root");
      await auth.enable();
    });
  }

  /** Starts all members, which must not be running. */
  async start(): Promise<void> {
    await Promise.all(this.#seats.map((seat) => this.#startMember(seat)));
  }

  /** Calls `use` with a client that has no password. Its certificate, if any, names no user. */
  async asAnonymous<T>(use: (client: MetaStoreClient) => Promise<T>): Promise<T> {
    const { user: _, ...options } = this.#options;
    const client = connect({ ...options, endpoints: this.members[0]!.endpoint, timeoutMs: WAIT_LIMIT_MS });
    return await use(client).finally(() => client.destroy());
  }

  /** Adds a learner, promotes it, and removes the oldest member. Returns the new member. */
  async replaceMember(): Promise<Member> {
    const [old, added] = [this.#seats[0]!, await this.#allocateSeat()];
    // A change is rejected until the members have been connected for a while, and may succeed without a response.
    const change = (seat: Seat, via: Member, apply: (listed: ListedMember | undefined) => unknown) =>
      untilSucceeds(async () => {
        const { members } = await via.client.cluster.memberList();
        await apply(members.find(({ peerUrls }) => peerUrls.includes(seat.peerUrl)));
      }, WAIT_LIMIT_MS);
    const leaving = this.members[0]!;
    const { cluster } = leaving.client;
    await change(added, leaving, (listed) => listed ?? cluster.memberAdd([added.peerUrl], { learner: true }));
    this.#seats.push(added);
    const member = await this.#startMember(added, ["--initial-cluster-state=existing"]);
    await change(added, leaving, (listed) => listed?.isLearner && cluster.memberPromote(listed.id));
    await change(old, member, (listed) => listed && member.client.cluster.memberRemove(listed.id));
    this.#seats.shift();
    await leaving.kill();
    return member;
  }

  async saveBackup(): Promise<void> {
    const flags = [`--endpoints=${this.members[0]!.endpoint}`, `--timeout=${WAIT_LIMIT_MS}ms`];
    if (this.#row.hasTls) {
      flags.push(
        `--cacert=${this.#path("ca.pem")}`,
        `--cert=${this.#path("cert.pem")}`,
        `--key=${this.#path("key.pem")}`,
      );
    }
    if (this.#row.auth !== "none") flags.push(`--user=${root.name}:${root.password}`);
    await this.#run(["snapshot", "save", this.#path("backup"), ...flags]);
  }

  /** Restores the backup into the directories of a new cluster, with the same revisions. The members must not be running. */
  async restoreBackup(): Promise<void> {
    await this.#allocateSeats();
    const restore = (seat: Seat): Promise<void> => {
      const flags = [...directoryFlags(this.#row, this.#path(seat.name)), ...this.#identityFlags(seat)];
      return this.#run(["snapshot", "restore", this.#path("backup"), "--bump-revision=0", ...flags]);
    };
    await Promise.all(this.#seats.map(restore));
  }

  async killAll(): Promise<void> {
    await Promise.all(this.#programs.map((program) => program.kill()));
  }

  #run(args: readonly string[]): Promise<void> {
    const program = new Command(args);
    this.#programs.push(program);
    return program.succeed();
  }

  #startMember(seat: Seat, flags: readonly string[] = []): Promise<Member> {
    const storage = storageFlags(this.#row, this.#path(seat.name));
    const all = [
      ...storage,
      ...this.#identityFlags(seat),
      ...this.#securityFlags,
      "--bcrypt-cost=4",
      ...flags,
    ];
    const member = new Member(all, this.#options);
    this.#members.set(seat, member);
    this.#programs.push(member);
    return member.ready();
  }

  #identityFlags({ name, peerUrl }: Seat): string[] {
    const cluster = this.#seats.map((seat) => `${seat.name}=${seat.peerUrl}`).join(",");
    return [`--name=${name}`, `--initial-advertise-peer-urls=${peerUrl}`, `--initial-cluster=${cluster}`];
  }

  async #allocateSeats(): Promise<void> {
    this.#seats = [];
    while (this.#seats.length < this.#row.size) this.#seats.push(await this.#allocateSeat());
  }

  async #allocateSeat(): Promise<Seat> {
    const port = await freePort();
    return {
      name: `m${++this.#seatCount}`,
      peerUrl: `${this.#row.hasTls ? "https" : "http"}://127.0.0.1:${port}`,
    };
  }

  /** Requires certificates from clients and peers. */
  async #prepareTls(): Promise<void> {
    const ca = await createCa("matrix CA");
    const { cert, key } = await certificate("matrix", { issuer: ca });
    const files = {
      "trusted-ca-file": this.#write("ca.pem", ca.cert),
      "cert-file": this.#write("cert.pem", cert),
      "key-file": this.#write("key.pem", key),
    };
    for (const [flag, path] of Object.entries(files))
      this.#securityFlags.push(`--${flag}=${path}`, `--peer-${flag}=${path}`);
    this.#options = { tls: { ca: Buffer.from(ca.cert), cert: Buffer.from(cert), key: Buffer.from(key) } };
  }

  #prepareJwt(): void {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const path = this.#write("jwt.pem", privateKey.export({ type: "sec1", format: "pem" }));
    this.#securityFlags.push(`--auth-token=jwt,priv-key=${path},sign-method=ES256,ttl=30m`);
  }

  #write(name: string, content: string | Buffer): string {
    writeFileSync(this.#path(name), content, { mode: 0o600 });
    return this.#path(name);
  }

  #path(name: string): string {
    return join(this.#folder, name);
  }
}
