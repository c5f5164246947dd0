/**
 * Runs the units of deploy/systemd under a real systemd, with the commands of the operations guides. systemd is the first
 * process of a container that shares only this machine's /usr and the repository, both read-only.
 */
import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { repositoryRoot } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { readCommandBlocks } from "../cluster/harness/index.ts";
import { Container } from "./container.ts";
import { Network } from "./network.ts";
import { missingPrograms, waitUntil } from "./tools.ts";

const SYSTEMD = "/usr/lib/systemd/systemd";
const PACKAGE = "/opt/metastore-kv";
const CAPABILITIES = "CHOWN DAC_OVERRIDE FOWNER KILL SETGID SETPCAP SETUID SYS_ADMIN SYS_CHROOT SYS_PTRACE";

const blocksOf = (guide: string, heading: string): readonly string[] =>
  readCommandBlocks(`docs/operations/${guide}.md`).get(heading) ?? assert.fail(`${guide}: no ${heading}`);

/** Boots a system whose only service is the journal. */
async function boot(folder: string, network: Network): Promise<Container> {
  const root = join(folder, "root");
  const writable = ["/etc", "/run", "/tmp", "/var", "/root"];
  const files = {
    "/etc/passwd": "root:x:0:0::/root:/bin/sh\n",
    "/etc/group": "root:x:0:\n",
    "/etc/os-release": "ID=test\n",
    "/etc/machine-id": `${"1".repeat(32)}\n`,
    "/etc/systemd/system/default.target": "[Unit]\nWants=systemd-journald.service\n",
    "/etc/systemd/system/sysinit.target": "[Unit]\n",
    "/etc/systemd/system/multi-user.target": "[Unit]\n",
    "/etc/systemd/system/timers.target": "[Unit]\n",
    "/var/tmp/.keep": "",
    "/local/bin/node": "",
    "/local/bin/npm": `#!/bin/sh\necho ${dirname(PACKAGE)}\n`,
  };
  for (const path of writable) mkdirSync(join(root, path), { recursive: true });
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: path.startsWith("/local") ? 0o755 : 0o644 });
  }
  for (const name of ["systemd-journald.service", "systemd-journald.socket"])
    cpSync(`/usr/lib/systemd/system/${name}`, join(root, "etc/systemd/system", name));
  for (const name of ["bin", "sbin", "lib", "lib64"])
    if (lstatSync(`/${name}`, { throwIfNoEntry: false })) symlinkSync(`usr/${name}`, join(root, name));
  symlinkSync(`${PACKAGE}/bin/run.js`, join(root, "local/bin/metastore"));
  const shared = {
    "/usr": "/usr",
    "/usr/local": join(root, "local"),
    "/usr/local/bin/node": realpathSync(process.execPath),
    [PACKAGE]: repositoryRoot,
  };
  return new Container({
    image: {
      root,
      config: { Env: ["PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root"], WorkingDir: "/root" },
    },
    network,
    host: await network.add("host"),
    command: [SYSTEMD],
    env: { container: "runc", SYSTEMD_UNIT_PATH: "/etc/systemd/system" },
    uid: 0,
    memoryBytes: 2 ** 31,
    initCapabilities: CAPABILITIES.split(" ").map((name) => `CAP_${name}`),
    mounts: [
      ...writable.map((path) => ({ source: join(root, path), destination: path })),
      ...Object.entries(shared).map(([destination, source]) => ({ source, destination, isReadOnly: true })),
    ],
  });
}

describe("The systemd units, with three members that use TLS and both engines", function () {
  this.timeout(900_000);
  let folder: string;
  let network: Network | undefined;
  let host: Container | undefined;

  const shell = (script: string): Promise<string> =>
    host!.exec("bash", "-ec", `[ ! -f admin.env ] || { set -a; . ./admin.env; set +a; }\n${script}`);
  const property = async (unit: string, name: string): Promise<string> =>
    (await host!.exec("systemctl", "show", unit, "--value", `--property=${name}`)).trim();
  const untilActive = (unit: string): Promise<void> =>
    waitUntil(`${unit} is active`, async () => (await property(unit, "ActiveState")) === "active");

  before(async function () {
    skipIf(
      this,
      process.getuid?.() !== 0 || !existsSync(SYSTEMD)
        ? "requires root and systemd"
        : missingPrograms("runc", "ip"),
    );
    folder = mkdtempSync(join(tmpdir(), "metastore-systemd-"));
    network = new Network(folder);
    await network.open();
    host = await boot(folder, network);
    await untilActive("systemd-journald");
    const setup = ["Create the certificates", "Write the config files"].flatMap((title) =>
      blocksOf("deployment", title),
    );
    // The guide's commands work in a directory of their own.
    await shell(`${setup.join("\n")}\necho "storage: rocksdb" >> n2.yaml\ncp ./* /root`);
    const [install = ""] = blocksOf("deployment", "Start the members with systemd");
    for (const name of ["n1", "n2", "n3"])
      await shell(install.replaceAll("n1", name).replace(/^useradd/m, "id metastore || useradd"));
    for (const name of ["n1", "n2", "n3"]) await untilActive(`metastore@${name}`);
    await shell(blocksOf("deployment", "Connect to the cluster").join("\n"));
    await shell("metastore put unit started");
  });

  afterEach(async function () {
    if (this.currentTest?.state === "failed") console.log(await shell("journalctl --lines=100"));
  });

  after(async () => {
    await host?.stop("KILL");
    await network?.close();
    if (network !== undefined) rmSync(folder, { recursive: true });
  });

  it("run a member without privileges, and restart it with its data after a crash", async () => {
    const pid = await property("metastore@n2", "MainPID");
    assert.match(await shell(`cat /proc/${pid}/status`), /^CapBnd:\s0+$.*^Seccomp:\s2$/ms);
    assert.match(await shell(`grep ' /etc ' /proc/${pid}/mounts | tail -1`), / ro,/);
    await shell(`kill -KILL ${pid}`);
    await waitUntil("n2 is restarted", async () => (await property("metastore@n2", "NRestarts")) === "1");
    await untilActive("metastore@n2");
    assert.equal(await shell("metastore get unit --raw --endpoints https://127.0.0.2:2379"), "started");
  });

  it("save a backup on a new volume that belongs to root", async () => {
    await shell(blocksOf("backup-restore", "Schedule backups").at(-1)!);
    await shell(
      "mkdir -p /var/lib/metastore/backups; mount -t tmpfs -o mode=755 none /var/lib/metastore/backups",
    );
    await shell("systemctl start metastore-backup");
    assert.match(await shell("metastore snapshot ls /var/lib/metastore/backups/*-000001-*.snap"), /unit/);
  });

  it("archive the cluster", async () => {
    await shell(`mkdir /var/archive; chown metastore: /var/archive; mkdir /etc/systemd/system/metastore-archiver.service.d
      printf '[Service]\\nReadWritePaths=/var/archive\\n' > /etc/systemd/system/metastore-archiver.service.d/path.conf
      metastore archive keygen key.txt > key.pub
      ARCHIVE_URL=/var/archive
      ${blocksOf("archive", "Run it as a service")[0]}`);
    await waitUntil("the archive has a base", () => shell("metastore archive status /var/archive"));
  });

  it("record changes with the certificates at kubeadm's paths", async () => {
    await shell(`pki=/etc/kubernetes/pki/etcd; mkdir -p $pki
      cp ca.pem $pki/ca.crt; cp admin.pem $pki/healthcheck-client.crt; cp admin.key $pki/healthcheck-client.key
      MEMBERS=$METASTORE_ENDPOINTS
      ${blocksOf("undo-etcd", "Start the recorder")[0]}
      metastore put recorded yes`);
    await waitUntil("the change is recorded", () =>
      // A recorded change has a time and no author.
      shell(
        "metastore log recorded --changes /var/lib/metastore-changes | grep -P '^\\d\\S*\\t\\d\\S+\\t-\\t'",
      ),
    );
    assert.equal(await shell("stat -Lc %a /var/lib/metastore-changes"), "700\n");
  });

  it("do not restart a member that was removed", async () => {
    await waitUntil("n3 is removed", () => shell("metastore member remove n3"));
    await waitUntil(
      "n3 has failed",
      async () => (await property("metastore@n3", "ActiveState")) === "failed",
    );
    assert.equal(await property("metastore@n3", "ExecMainStatus"), "77");
    assert.equal(await property("metastore@n3", "NRestarts"), "0");
  });
});
