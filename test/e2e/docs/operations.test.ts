/** Runs the commands of the operations guides, which all work on the TLS cluster that deployment.md creates. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readCommandBlocks, Terminal } from "../cluster/harness/index.ts";

/** The command blocks of all guides by section heading, in the order in which they run. */
const sections = ["deployment", "monitoring", "upgrading", "tls", "backup-restore"]
  .flatMap((name) => [...readCommandBlocks(`docs/operations/${name}.md`)])
  .filter(([, blocks]) => blocks.length > 0);
const blocksOf = (heading: string): readonly string[] =>
  new Map(sections).get(heading) ?? assert.fail(`no section with commands is named "${heading}"`);
const usesSystemd = (block: string): boolean => block.includes("systemctl");

const expectedOutput: Record<string, RegExp> = {
  "Replace a member": /promoted in cluster/,
  "Test a backup": /^hello/m,
  "Restore a cluster": /^hello/m,
};

/**
 * Replaces what a test cannot use: root privileges, Prometheus and systemd. The `systemctl` stub runs a service once when it
 * is enabled. alert-rules.test.ts evaluates the alert rules.
 */
const stubs = `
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

describe("The shell commands in the operations guides", () => {
  let terminal: Terminal;
  beforeEach(() => {
    terminal = new Terminal(mkdtempSync(join(tmpdir(), "metastore-operations-")));
  });
  afterEach(async () => {
    await terminal.close();
    rmSync(terminal.folder, { recursive: true, force: true });
  });

  it("work when run in order without the systemd steps, from deploying a TLS cluster to restoring it from a backup", async function () {
    this.timeout(240_000);
    // Fails if a heading in `expectedOutput` has been renamed.
    Object.keys(expectedOutput).forEach(blocksOf);
    await terminal.type(stubs);
    for (const [heading, blocks] of sections) {
      // A reader is never fast enough to change the membership within five seconds of a member's start.
      if (/^(Replace|Add) a member$/.test(heading)) await terminal.type("sleep 6");
      let output = "";
      for (const block of blocks) if (!usesSystemd(block)) output += await terminal.type(block);
      assert.match(output, expectedOutput[heading] ?? /^/);
      if (heading === "Connect to the cluster") await assertCertificatesRequired(terminal);
    }
  });

  it("define systemd units that start a member and save a backup when run by a stand-in for systemctl", async function () {
    this.timeout(60_000);
    /** Redirects system paths to the test folder, and reduces the cluster to n1, which is enough to test the units. */
    const localize = (block = ""): string =>
      block
        .replaceAll("/etc/systemd/system", "units")
        .replaceAll("/var/lib", join(terminal.folder, "var"))
        .replace(/^(initial-cluster: n1|METASTORE_ENDPOINTS)(=[^,]+),.*$/gm, "$1$2");
    const blocks = [
      stubs,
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
