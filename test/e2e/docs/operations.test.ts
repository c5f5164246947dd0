import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readCommandBlocks, Terminal } from "../cluster/harness/index.ts";

const page = readCommandBlocks("operations/deployment.md");
const isForServices = (block: string): boolean => block.includes("systemctl");
const blocksOf = (section: string): readonly string[] => page.get(section) ?? assert.fail(section);

/**
 * Takes the place of what a test does not have: root, systemd, which here runs a service once when it is enabled, and Prometheus.
 * test/e2e/docs/alert-rules.test.ts judges the rules.
 */
const standIns = `
useradd() { :; }
chown() { :; }
prometheus() { :; }
promtool() { echo MetaStoreMemberDown; }
systemctl() {
  [ "$1" = enable ] || return 0
  local file=\${3%.timer}.service name=\${3#*@}
  file=\${file/@*/@.service}
  setting() { sed -n "s/^$1=//p" "units/$file" | sed "s/%i/$name/g"; }
  local command=$(setting ExecStart) folder=$(setting WorkingDirectory) environment=$(setting EnvironmentFile)
  (cd "$folder" && exec env -i "PATH=$PATH" $(cat $environment /dev/null) $command 2>>"$name.log") &
}
`;

describe("What docs/operations/deployment.md says", () => {
  let terminal: Terminal;
  beforeEach(() => {
    terminal = new Terminal(mkdtempSync(join(tmpdir(), "metastore-production-")));
  });
  afterEach(async () => {
    await terminal.close();
    rmSync(terminal.folder, { recursive: true, force: true });
  });

  it("makes a cluster with TLS, a backup, a trial of it, a new member and a restored cluster, line by line", async function () {
    this.timeout(180_000);
    await terminal.type(standIns);
    for (const [title, blocks] of page) {
      const printed: string[] = [];
      for (const block of blocks) if (!isForServices(block)) printed.push(await terminal.type(block));
      if (title === "Three members") await refuseStrangers(terminal);
      if (title === "Replace a dead member") assert.match(printed.join(""), /promoted in cluster/);
      if (/^(Try the restore|Disaster)$/.test(title)) assert.match(printed.join(""), /^hello/m);
    }
  });

  it("runs a member and the backup as services", async function () {
    this.timeout(60_000);
    /** One member alone: what is tried is how it is started. */
    const onHost = (block = ""): string =>
      block
        .replaceAll("/etc/systemd/system", "units")
        .replaceAll("/var/lib", join(terminal.folder, "var"))
        .replace(/^(initial-cluster: n1|METASTORE_ENDPOINTS)(=[^,]+),.*$/gm, "$1$2");
    const [settings, , admin] = blocksOf("Three members");
    const [backup, timer] = blocksOf("Backups");
    const blocks = [...blocksOf("Certificates"), settings, "mkdir units", ...blocksOf("As services"), admin];
    for (const block of [standIns, ...blocks, backup, timer]) await terminal.type(onHost(block));
    await terminal.type(onHost("until ls /var/lib/metastore/backups/*.snap; do sleep 0.1; done"));
  });
});

async function refuseStrangers(terminal: Terminal): Promise<void> {
  const stranger = "METASTORE_CERT= METASTORE_KEY= metastore get greeting";
  assert.match(await terminal.type(`${stranger} || echo "exit code $?"`), /exit code 4/);
  const statusAtPeerPort = (name: string): Promise<string> =>
    terminal.type(`node -e '
      const [ca, cert, key] = ["peer-ca.pem", "${name}.pem", "${name}.key"].map((file) => fs.readFileSync(file));
      https.get("https://127.0.0.1:2380/version", { ca, cert, key, agent: false }, (res) => console.log("status", res.resume().statusCode))
        .on("error", () => console.log("closed"))'`);
  assert.match(await statusAtPeerPort("n2-peer"), /^status 200/m);
  assert.match(await statusAtPeerPort("admin"), /^(status 403|closed)/m);
}
