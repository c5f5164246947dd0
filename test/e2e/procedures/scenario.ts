/** The state of one run: the cluster, its clients, the model and what the operator has kept. `check` compares them after each step. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../../src/lib/prng.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { Applications, appUser } from "./applications.ts";
import { Mistakes } from "./mistakes.ts";
import { assertMatches, Model, type Point } from "./model.ts";
import { PlainClient } from "./plain-client.ts";
import { Archive, Copy, readKeys } from "./services.ts";
import { type Host, initialClusterOf, NAMESPACE, rootUser, type Site } from "./site.ts";

export interface Backup {
  readonly file: string;
  /** The original in the directory that `--keep` rotates. */
  readonly rotatedFile: string;
  readonly point: Point;
  readonly timeline: number;
  readonly hasOtherPassword: boolean;
}

export interface KeptDirectory {
  readonly path: string;
  readonly host: Host;
  readonly point: Point;
  readonly log: number;
}

/** What one step is told. */
export interface Turn {
  readonly prng: Prng;
  readonly disturbance: string;
  /** If the next step discards the cluster, a recovery need not add the other members. */
  readonly isDiscardedNext: boolean;
  /** Prints a detail of the step. */
  say(text: string): void;
}

export const pick = <T>(prng: Prng, items: readonly T[]): T => items[prng.below(items.length)]!;
const UNAUTHENTICATED = 16;
const INVALID_ARGUMENT = 3;

export class Scenario {
  readonly site: Site;
  readonly model = new Model();
  readonly applications: Applications;
  readonly archive: Archive;
  readonly #copy: Copy;
  readonly #mistakes = new Mistakes();
  readonly backups: Backup[] = [];
  readonly directories: KeptDirectory[] = [];
  readonly plans: { readonly file: string; readonly keys: Map<string, string>; readonly timeline: number }[] =
    [];
  readonly exports: { readonly file: string; readonly key: string; readonly timeline: number }[] = [];
  /** Bounds on the data directory of each member, from the latest check. */
  checked!: Point;
  readonly #timelineIds: (string | undefined)[] = [];
  /** Tokens of the user "guest". All were issued before the latest change of its password. */
  readonly #revokedTokens: string[] = [];
  #token: string | undefined;
  #nameCount = 0;

  constructor(site: Site) {
    this.site = site;
    this.applications = new Applications(site, this.model);
    this.archive = new Archive(site);
    this.#copy = new Copy(site);
  }

  async start(): Promise<void> {
    await this.site.prepare();
    await Promise.all([this.bootstrap(), this.archive.prepare(), this.#copy.prepare()]);
    await this.applications.start();
  }

  /** Creates an empty cluster with the same flags as every earlier one, and enables authentication. */
  async bootstrap(): Promise<void> {
    const { site } = this;
    for (const host of site.hosts) host.start();
    for (const host of site.hosts) await host.ready();
    const { auth } = site.admin;
    const ensure = (change: () => Promise<unknown>) =>
      site.eventually("authentication is set up", () =>
        change().catch((error) => assert.match(String(error.etcdCode), /Exist/, error)),
      );
    const range = site.options.library.prefix(NAMESPACE);
    await ensure(() => auth.roleAdd("app"));
    await ensure(() => auth.roleGrantPermission("app", "readWrite", range));
    for (const { name, password } of [rootUser, appUser, { name: "guest", password: "unused" }]) {
      await ensure(() => auth.userAdd(name, password));
      await ensure(() => auth.userGrantRole(name, name === "root" ? "root" : "app"));
    }
    await ensure(() => auth.enable());
    for (const host of site.hosts) host.closeClient();
  }

  /** False for a build that is older than timelines. It is judged only by what it does to the data. */
  get hasTimelines(): boolean {
    return this.site.options.root === repositoryRoot || this.#timelineIds[0] !== undefined;
  }

  newName(stem: string): string {
    return `${stem}-${++this.#nameCount}`;
  }

  /** Writes a key as the operator. */
  async put(key: string, value: string): Promise<number> {
    const { site } = this;
    const { revision } = await site.eventually("root can write", () =>
      site.admin.put(NAMESPACE + key, value),
    );
    this.model.acknowledge(key, value, revision);
    return revision;
  }

  async setPassword(name: string, password: string): Promise<void> {
    const { site } = this;
    await site.eventually("a password is changed", () => site.admin.auth.userChangePassword(name, password));
  }

  /** Kills a first run of a command at a random time, if that is the step's disturbance. */
  async interruptOnce({ prng, disturbance }: Turn, args: readonly string[]): Promise<void> {
    if (disturbance !== "the command is killed") return;
    const program = this.site.spawn(args);
    await Promise.race([sleep(200 + prng.below(800)), program.exited]);
    await program.kill();
  }

  /** Adds `host`, which has no data, to the running members. */
  async join(host: Host, isAdded = false): Promise<void> {
    const { site } = this;
    const others = site.running;
    const listed = async () =>
      (await others[0]!.client.cluster.memberList()).members.find(({ peerUrls }) =>
        peerUrls.includes(host.peerUrl),
      );
    const command = async (...args: string[]) =>
      site.expect(0, "member", ...args, ...site.connection(others));
    if (!site.options.isRejoining && !isAdded) {
      await site.eventually(`${host.name} is added`, async () => {
        if ((await listed()) === undefined)
          await command("add", host.name, "--peer-urls", host.peerUrl, "--learner");
      });
    }
    host.start({
      "initial-cluster": initialClusterOf([...others, host]),
      "initial-cluster-state": "existing",
    });
    await site.eventually(`${host.name} is a voter`, async () => {
      const member = await listed();
      assert.ok(member?.name === host.name, "it has not started");
      if (member.isLearner && !site.options.isRejoining)
        await others[0]!.client.cluster.memberPromote(member.id);
      else assert.ok(!member.isLearner, "it is a learner");
    });
    await host.ready();
  }

  /** Compares the members, their history, the clients, the archive and the mirror with the model. The writer is stopped meanwhile. */
  async check(say = (_: string) => {}): Promise<void> {
    const { site, model, applications } = this;
    await applications.stopWriter();
    applications.reconnect();
    const lastKey = await applications.writeOnce();
    await this.#checkMembers();
    if (site.options.root === repositoryRoot) await this.#mistakes.check(this, say);
    await this.#checkTokens();
    await Promise.all([
      applications.check(lastKey),
      this.archive.check(model),
      this.#copy.check(model, this.hasTimelines),
    ]);
    model.see((await site.running[0]!.ready()).revision);
    this.checked = model.point();
    applications.startWriter();
    await applications.writeOnce();
  }

  async close(): Promise<void> {
    const closed = this.site.close();
    this.applications.close();
    this.#copy.close();
    await closed;
  }

  async #checkMembers(): Promise<void> {
    const { site, model } = this;
    const ids = this.#timelineIds;
    await site.eventually("exactly the running members are voters", async () => {
      const { members } = await site.admin.cluster.memberList();
      assert.deepEqual(
        members.map(({ name, isLearner }) => (isLearner ? `${name} (learner)` : name)).sort(),
        site.running.map(({ name }) => name),
      );
    });
    for (const host of site.running) {
      assertMatches(host.name, model, await readKeys(site, host.client));
      const { timelineId } = await host.ready();
      ids[model.timeline] ??= timelineId;
      if (!this.hasTimelines) continue;
      assert.ok(
        timelineId && ids.indexOf(timelineId) === model.timeline,
        `${host.name} has the timeline ${timelineId} after ${model.timeline} recoveries; the IDs were ${ids}`,
      );
    }
  }

  /** Changes the guest's password, as the guides demand after a recovery. No earlier token may work then, whichever timeline issued it. */
  async #checkTokens(): Promise<void> {
    const { site } = this;
    const guest = { name: "guest", password: this.newName("password") };
    const { endpoint } = site.running[0]!;
    await this.setPassword(guest.name, guest.password);
    if (this.#token !== undefined) this.#revokedTokens.push(this.#token);
    const isAccepted = (token: string) =>
      site.eventually("a token is accepted or rejected", () =>
        new PlainClient(site, endpoint, token)
          .use((client) => client.list())
          .then(
            () => true,
            (error) =>
              [UNAUTHENTICATED, INVALID_ARGUMENT].includes(error.code) ? false : Promise.reject(error),
          ),
      );
    for (const [index, token] of this.#revokedTokens.entries())
      assert.ok(
        !(await isAccepted(token)),
        `the token from check ${index} works after a change of the password`,
      );
    this.#token = await site.eventually("the guest authenticates", () =>
      new PlainClient(site, endpoint).use((client) => client.authenticate(guest)),
    );
    assert.ok(await isAccepted(this.#token), "a new token is rejected");
  }
}
