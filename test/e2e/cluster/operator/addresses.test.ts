import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { until } from "../../../support/harness/polling.ts";
import { freePort } from "../../../support/harness/ports.ts";
import { OperatedMember } from "./operated-member.ts";

const tlsFile = (name: string): string =>
  fileURLToPath(new URL(`../../../support/fixtures/tls/localhost.${name}.pem`, import.meta.url));
const certificates = {
  "peer-cert-file": tlsFile("cert"),
  "peer-key-file": tlsFile("key"),
  "peer-trusted-ca-file": tlsFile("cert"),
};

describe("Changing peer URLs", function () {
  this.timeout(90_000);
  let folder: string;
  const members: OperatedMember[] = [];
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-operator-"));
  });
  afterEach(async () => {
    await Promise.all(members.splice(0).map((member) => member.close()));
    rmSync(folder, { recursive: true, force: true });
  });

  async function prepare(count: number): Promise<OperatedMember[]> {
    for (let i = 1; i <= count; i++) members.push(await OperatedMember.prepare(folder, `m${i}`));
    return [...members];
  }

  /** Starts a cluster of three members, each listening at its `url`. */
  async function startThree(flags: Readonly<Record<string, string>>): Promise<OperatedMember[]> {
    const all = await prepare(3);
    const cluster = clusterOf(all);
    await Promise.all(all.map((each) => each.start({ ...listenAt(each.url), ...cluster, ...flags })));
    return all;
  }

  for (const storage of ["memory", "rocksdb"]) {
    it(`can correct a mistyped URL of a newly added member while the cluster keeps accepting writes (${storage})`, async () => {
      const [first, second] = (await prepare(2)) as [OperatedMember, OperatedMember];
      await first.start({ ...listenAt(first.url), ...clusterOf([first]), storage });
      const mistyped = `http://127.0.0.99:${second.peerPort}`;
      const { member } = await first.client.cluster.memberAdd([mistyped], { timeoutMs: 5_000 });
      await first.put("a");
      await first.stop();
      await first.start({ ...listenAt(first.url), storage });
      await first.put("b");

      await first.client.cluster.memberUpdate(member.id, [second.url], { timeoutMs: 5_000 });
      const joining = { ...clusterOf([first, second]), "initial-cluster-state": "existing" };
      await second.start({ ...listenAt(second.url), ...joining, storage });
      await until(
        async () => {
          const { members: listed } = await first.client.cluster.memberList({ timeoutMs: 5_000 });
          return listed.every(({ isLearner }) => !isLearner) || undefined;
        },
        "both members are voters",
        10_000,
      );
      await second.put("c");
    });
  }

  it("keeps the cluster writable if all peer URLs are updated first and the members restart at the new URLs later", async () => {
    // After a restart, this engine's state has no record of earlier URLs, as is the case after a snapshot.
    const storage = "rocksdb";
    const all = await startThree({ storage });
    const moved = new Map<OperatedMember, string>();
    for (const member of all) {
      const port = await freePort();
      const url = `http://127.0.0.1:${port}`;
      moved.set(member, url);
      await all[2]!.client.cluster.memberUpdate(await member.id(), [url], { timeoutMs: 5_000 });
      for (const each of all) await each.put(`${member.name} by ${each.name}`);
    }
    // Restart each member at its old URL, as in a rolling upgrade.
    for (const member of all) {
      await member.stop();
      await member.start({ ...listenAt(member.url), ...clusterOf(all), storage });
    }
    for (const each of all) await each.put(`by ${each.name}`);
    for (const [member, url] of moved) {
      await member.stop();
      await member.start({ ...listenAt(url), storage });
      for (const each of all) await each.put(`${member.name} moved, by ${each.name}`);
    }
  });

  /**
   * Moves one member after another to a new URL with the next of `schemes`, and checks that the others serve
   * meanwhile.
   */
  async function moveTo(
    schemes: readonly ("http" | "https")[],
    all: readonly OperatedMember[],
  ): Promise<void> {
    const move = async (member: OperatedMember, scheme: "http" | "https"): Promise<void> => {
      const port = await freePort();
      const url = `${scheme}://127.0.0.1:${port}`;
      const others = all.filter((each) => each !== member);
      await others[0]!.client.cluster.memberUpdate(await member.id(), [url], { timeoutMs: 5_000 });
      await member.stop();
      for (const each of others) await each.put(`${member.name} away, by ${each.name}`);
      await member.start({ ...listenAt(url), ...certificates });
      for (const each of all) await each.put(`${member.name} moved, by ${each.name}`);
    };
    for (const [i, scheme] of schemes.entries()) await move(all[i % all.length]!, scheme);
  }

  it("can switch members from http to https and back if they already have certificates", async () => {
    await moveTo(["https", "https", "https", "http"], await startThree(certificates));
  });

  it("can switch members from http to https one at a time if none has a certificate beforehand", async () => {
    await moveTo(["https", "https", "https"], await startThree({}));
  });
});

function listenAt(url: string): Readonly<Record<string, string>> {
  return { "listen-peer-urls": url, "initial-advertise-peer-urls": url };
}

function clusterOf(members: readonly OperatedMember[]): Readonly<Record<string, string>> {
  return { "initial-cluster": members.map(({ name, url }) => `${name}=${url}`).join(",") };
}
