/** Runs the commands of the operations guides, which all work on the TLS cluster that deployment.md creates. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { Seaweed, seaweedMissing } from "../../support/archive/seaweed.ts";
import { findProgram, repositoryRoot } from "../../support/harness/programs.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { readCommandBlocks, type Terminal } from "../cluster/harness/index.ts";
import { openTerminalBesideDecoy } from "./decoy.ts";

/** The command blocks of all guides by section heading, in the order in which they run. */
const sections = ["deployment", "monitoring", "upgrading", "tls", "backup-restore"]
  .flatMap((name) => [...readCommandBlocks(`docs/operations/${name}.md`)])
  .filter(([, blocks]) => blocks.length > 0);
const blocksOf = (heading: string): readonly string[] =>
  new Map(sections).get(heading) ?? assert.fail(`no section with commands is named "${heading}"`);
const usesSystemd = (block: string): boolean => block.includes("systemctl");

const expectedOutput: Record<string, RegExp> = {
  "Add an application": /^OK/m,
  "Replace a member": /promoted in cluster/,
  "Add a member": /promoted in cluster/,
  "Test a backup": /^hello/m,
  "Restore a cluster": /^hello/m,
};

/** With METASTORE_FULL=1, the guide's Prometheus runs for real, and the test waits over a minute for an alert. */
const prometheusStubs =
  process.env["METASTORE_FULL"] === "1"
    ? ""
    : "prometheus() { :; }; promtool() { echo MetaStoreMemberDown; }";

/**
 * Replaces what a test cannot use: root privileges, a global installation and systemd. The `systemctl` stub runs a service
 * once when it is enabled.
 */
const stubs = `
useradd() { :; }
chown() { :; }
npm() { echo "$HOME/global"; }
${prometheusStubs}
systemctl() {
  [ "$1" = enable ] || return 0
  local file=\${3%.timer}.service name=\${3#*@}
  file=\${file/@*/@.service}
  setting() { sed -n "s/^$1=//p" "units/$file" | sed "s/%i/$name/g; s|/var/lib|$HOME/var|"; }
  local command=$(setting ExecStart) folder=$(setting WorkingDirectory) environment=$(setting EnvironmentFile)
  (cd "$folder" && exec env -i "PATH=$PATH" $(cat $environment /dev/null) $command 2>>"$name.log") &
}
`;

describe("The shell commands in the operations guides", () => {
  before(function () {
    skipIf(this, !(findProgram("bash") && findProgram("curl")) && "bash or curl is not installed");
  });

  let terminal: Terminal;
  let close: () => Promise<void>;
  beforeEach(async () => {
    ({ terminal, close } = await openTerminalBesideDecoy());
    mkdirSync(join(terminal.folder, "global"));
    symlinkSync(repositoryRoot, join(terminal.folder, "global", "metastore-kv"));
  });
  afterEach(async () => {
    await close();
  });

  it("work when run in order without the systemd steps, from deploying a TLS cluster to restoring it from a backup", async function () {
    this.timeout(420_000);
    // Fails if a heading in `expectedOutput` has been renamed.
    Object.keys(expectedOutput).forEach(blocksOf);
    await terminal.type(stubs);
    // A reader who practises has only the tutorial's installation.
    await terminal.type("mkdir metastore-demo; mv global metastore-demo/node_modules");
    for (const [heading, blocks] of sections) {
      // This section needs rclone, and has a test of its own.
      if (heading === "Upload backups with rclone") continue;
      // A reader is never fast enough to change the membership within five seconds of a member's start.
      if (/^(Replace|Add) a member$/.test(heading)) await terminal.type("sleep 6");
      let output = "";
      for (const block of blocks) if (!usesSystemd(block)) output += await terminal.type(block);
      assert.match(output, expectedOutput[heading] ?? /^/);
      if (heading === "Connect to the cluster") await assertCertificatesRequired(terminal);
      if (/^(Add an application|Restore a cluster)$/.test(heading)) await assertUsersAreChecked(terminal);
    }
  });

  it("keep two members that lost their data from creating an empty cluster while the third is down", async function () {
    this.timeout(120_000);
    const setup = sections.slice(
      0,
      sections.findIndex(([heading]) => heading === "Replace a member"),
    );
    for (const block of setup.flatMap(([, blocks]) => blocks))
      if (!usesSystemd(block)) await terminal.type(block);
    const output = await terminal.type(`
      kill $(jobs -p); wait
      rm -r n2.metastore n3.metastore
      for name in n2 n3; do { timeout 30 metastore serve --config-file $name.yaml || echo "$name: exit code $?"; } & done
      wait`);
    for (const name of ["n2", "n3"]) assert.match(output, new RegExp(`${name}: exit code 2$`, "m"));
  });

  it("install systemd units that start a member and save a backup when run by a stand-in for systemctl", async function () {
    this.timeout(60_000);
    /** Redirects system paths to the test folder, and reduces the cluster to n1, which is enough to test the units. */
    const localize = (block = ""): string =>
      block
        .replaceAll("/etc/systemd/system", "units")
        .replaceAll("/var/lib", join(terminal.folder, "var"))
        .replace("--members 3", "--members 1")
        .replace(/^(initial-cluster: n1|METASTORE_ENDPOINTS)(=[^,]+),.*$/gm, "$1$2");
    await terminal.type(stubs);
    const blocks = [
      ...blocksOf("Prepare a terminal for practice"),
      ...blocksOf("Create the certificates"),
      ...blocksOf("Write the config files"),
      "mkdir units",
      ...[
        "Start the members with systemd",
        "Connect to the cluster",
        "Save a backup",
        "Schedule backups",
      ].flatMap(blocksOf),
      "until ls /var/lib/metastore/backups/*.snap; do sleep 0.1; done",
    ];
    for (const block of blocks) await terminal.type(localize(block));
  });

  it("upload a backup with rclone, and leave no file on the remote if the save breaks off", async function () {
    skipIf(this, !findProgram("rclone") && "rclone is not installed");
    this.timeout(120_000);
    await terminal.type(`${blocksOf("Prepare a terminal for practice")[0]}metastore put greeting hello`);
    for (const block of blocksOf("Upload backups with rclone")) await terminal.type(block);
    assert.match(await terminal.type("metastore snapshot ls downloaded.snap"), /greeting/);
    const uploaded = (): string[] => readdirSync(join(terminal.folder, "offsite", "metastore"));
    const before = uploaded();
    assert.match(before.join(), /^\d{8}T\d{6}Z\.snap$/);
    // The stand-in truncates the backup but reports success, so that only the verification can detect the fault.
    const output = await terminal.type(`
      metastore() { if [ "$2" = save ]; then head -c 5000 downloaded.snap; else command metastore "$@"; fi; }
      export -f metastore
      bash upload.sh || echo "exit code $?"`);
    assert.match(output, /exit code 74/);
    assert.deepEqual(uploaded(), before);
  });
});

describe("The archive guide", function () {
  this.timeout(420_000);
  const guide = readCommandBlocks("docs/operations/archive.md");
  const [startMember = "", startArchiver = ""] = guide.get("Start archiving") ?? [];
  const read = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");
  let terminal: Terminal;
  let close: () => Promise<void>;
  let s3: Seaweed | undefined;
  beforeEach(async function () {
    skipIf(this, !(findProgram("bash") && findProgram("curl")) && "bash or curl is not installed");
    ({ terminal, close } = await openTerminalBesideDecoy());
  });
  afterEach(async () => {
    await s3?.stop();
    await close();
  });

  for (const destination of ["a directory", "S3"]) {
    it(`recovers a deleted prefix, and a lost cluster, from ${destination}`, async function () {
      if (destination === "S3") {
        skipIf(this, seaweedMissing);
        s3 = await Seaweed.start();
        for (const [name, value] of Object.entries(s3.env)) await terminal.type(`export ${name}=${value}`);
      }
      const url = destination === "S3" ? `s3://${s3?.bucket}/prod` : "$PWD/archive";
      const outputs = new Map<string, string>();
      for (const [heading, blocks] of guide) {
        for (const block of blocks.filter((each) => !usesSystemd(each)))
          outputs.set(
            heading,
            (outputs.get(heading) ?? "") + (await terminal.type(block.replace("$PWD/archive", () => url))),
          );
      }
      assert.match(outputs.get("Export an earlier state")!, /1 created.*^db1$/ms);
      assert.match(outputs.get("Run a restore drill")!, /^a later write$/m);
      assert.match(outputs.get("Recover a lost cluster")!, /^a later write$/m);
    });
  }

  it("installs a unit whose command archives the cluster and serves the metrics that the alert reads", async () => {
    await terminal.type(startMember);
    mkdirSync(join(terminal.folder, "global"));
    symlinkSync(repositoryRoot, join(terminal.folder, "global", "metastore-kv"));
    await terminal.type(`${stubs}
      mkdir -p var/metastore etc/systemd/system
      touch admin.pem admin.key
      echo METASTORE_ENDPOINTS=$METASTORE_ENDPOINTS > admin.env
      ${startArchiver.split("\n", 2).join("\n")}`);
    const localize = (text = ""): string =>
      text.replaceAll("/var/lib/", `${terminal.folder}/var/`).replaceAll("/etc/", `${terminal.folder}/etc/`);
    const unit = localize(read("deploy/systemd/metastore-archiver.service"));
    const setting = (name: string): string =>
      [...unit.matchAll(new RegExp(`^${name}=(.*)`, "gm"))].map(([, value]) => value).join(" ");
    await terminal.type(`systemctl() {
      [ "$1" = enable ] || return 0
      env -i "PATH=$PATH" $(cat ${setting("EnvironmentFile")}) bash -c 'cd ${setting("WorkingDirectory")}; exec ${setting("ExecStart")}' &
    }`);
    await terminal.type(localize(guide.get("Run it as a service")?.[0]));
    const metrics = await terminal.type(`
      until curl -s 127.0.0.1:2382/metrics | grep '^metastore_archive_revision [1-9]'; do kill -0 $!; sleep 0.2; done
      curl -s 127.0.0.1:2382/metrics`);
    for (const name of read("deploy/prometheus/alerts.yaml").match(/metastore_archive_\w+/g)!)
      assert.match(metrics, new RegExp(`^${name} \\d`, "m"));
  });

  it("links to a Compose service whose command makes its health check pass", async () => {
    await terminal.type(startMember);
    const { command, healthcheck } = parse(read("deploy/docker/compose.yaml")).services.archiver;
    const localize = (words: string[]): string =>
      words
        .join(" ")
        .replaceAll("/var/lib/metastore", "$PWD")
        .replace(/\bn\d:2379/g, "$DEMO_ADDR1")
        .replaceAll("0.0.0.0:", "127.0.0.1:");
    await terminal.type(`
      ARCHIVE_RECIPIENT=$(metastore archive keygen key.txt)
      ${localize(command)} &
      until ${localize(healthcheck.test.slice(1))}; do kill -0 $!; sleep 0.2; done`);
  });
});

describe("The units in deploy/systemd", () => {
  it("pass systemd-analyze verify without warnings", function () {
    skipIf(this, !findProgram("systemd-analyze") && "systemd-analyze is not installed");
    this.timeout(60_000);
    const folder = join(repositoryRoot, "deploy", "systemd");
    const units = readdirSync(folder).map((name) => join(folder, name));
    const { status, stderr } = spawnSync("systemd-analyze", ["verify", ...units], { encoding: "utf8" });
    assert.equal(status, 0, stderr);
    // An unknown setting is only a warning. Warnings about the host's own units are ignored.
    assert.doesNotMatch(stderr, /metastore/);
  });

  for (const name of ["metastore@", "metastore-backup", "metastore-archiver"]) {
    it(`limit the exposure of ${name}.service to 3.0 in systemd-analyze security`, function () {
      skipIf(this, !findProgram("systemd-analyze") && "systemd-analyze is not installed");
      this.timeout(60_000);
      const unit = join(repositoryRoot, "deploy", "systemd", `${name}.service`);
      const args = ["security", "--offline=true", "--threshold=30", unit];
      const { status, stdout, stderr } = spawnSync("systemd-analyze", args, { encoding: "utf8" });
      assert.equal(status, 0, stdout + stderr);
    });
  }
});

/** Asserts that the client port rejects a client without a certificate, and that the peer port rejects a client's certificate. */
async function assertCertificatesRequired(terminal: Terminal): Promise<void> {
  const withoutCertificate = "METASTORE_CERT= METASTORE_KEY= metastore get greeting";
  assert.match(await terminal.type(`${withoutCertificate} || echo "exit code $?"`), /exit code 4/);
  const statusAtPeerPort = (name: string): Promise<string> =>
    terminal.type(`node -e '
      const [ca, cert, key] = ["peer-ca.pem", "${name}.pem", "${name}.key"].map((file) => fs.readFileSync(file));
      https.get("https://127.0.0.1:2380/version", { ca, cert, key, agent: false }, (res) => console.log("status", res.resume().statusCode))
        .on("error", () => console.log("closed"))'`);
  assert.match(await statusAtPeerPort("n2-peer"), /^status 200/m);
  assert.match(await statusAtPeerPort("admin"), /^(status 403|closed)/m);
}

/** Asserts that over gRPC, the JSON gateway and the REST API, only the certificate of `admin` may write outside `webapp/`. */
async function assertUsersAreChecked(terminal: Terminal): Promise<void> {
  const output = await terminal.type(`
    metastore cert init stranger --overwrite
    send() { curl -so /dev/null -w "$1 %{http_code}\\n" --cacert ca.pem --cert $1.pem --key $1.key "https://127.0.0.1:2379/$2" "\${@:3}"; }
    metastore put other 1 --cert stranger.pem --key stranger.key || echo "stranger $?"
    send stranger v3/kv/put -d '{"key":"b3RoZXI="}'
    send admin v1/keys/other -X PUT -d 1
    metastore user list -o json
    metastore history other -o json`);
  assert.match(output, /^stranger 5$.*^stranger 403$.*^admin 204$/ms);
  assert.match(output, /"admin",\s*"root",\s*"webapp"/);
  assert.match(output, /"author":\s*"admin"/);
}
