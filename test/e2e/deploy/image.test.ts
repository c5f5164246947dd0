/** Tests the container image and the Compose file of deploy/docker. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { skipIf } from "../../support/harness/skip.ts";
import { Container, type ContainerOptions } from "./container.ts";
import { buildImage, type Image, missingContainerSupport } from "./image.ts";
import { Network } from "./network.ts";
import { missingPrograms, run, waitUntil } from "./tools.ts";

const MIB = 2 ** 20;
const TIMEOUT = "--command-timeout=30s";
const VOLUME = "/var/lib/metastore";

interface ComposeService {
  readonly command: string[];
  readonly environment: Record<string, string>;
  readonly mem_limit: string;
  readonly volumes: { readonly type: string; readonly source: string; readonly target: string }[];
}

async function composeServices(): Promise<Record<string, ComposeService>> {
  return JSON.parse(
    await run(
      "docker-compose",
      "--file=deploy/docker/compose.yaml",
      "--profile=archive",
      "config",
      "--format=json",
    ),
  ).services;
}

describe("The Compose file", () => {
  it("passes docker-compose config, and mounts only files that exist", async function () {
    skipIf(this, missingPrograms("docker-compose"));
    const services = await composeServices();
    assert.deepEqual(Object.keys(services).sort(), ["archiver", "grafana", "n1", "n2", "n3", "prometheus"]);
    const files = Object.values(services).flatMap(({ volumes }) =>
      volumes.filter(({ type }) => type === "bind"),
    );
    assert.deepEqual(
      files.filter(({ source }) => !existsSync(source)),
      [],
    );
  });
});

describe("The container image, run as user 54321 with a read-only root file system and 256 MiB of memory", function () {
  this.timeout(1_800_000);
  let image: Image;
  let folder: string;
  let network: Network;
  let containers: Container[];

  before(async function () {
    skipIf(this, missingContainerSupport());
    image = await buildImage();
  });

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-image-"));
    containers = [];
    network = new Network(folder);
    await network.open();
  });

  afterEach(async function () {
    for (const container of containers) await container.stop("KILL");
    if (this.currentTest?.state === "failed") for (const { output } of containers) console.log(output);
    await network.close();
    // runc leaves the mount points that it has created in the image.
    rmSync(join(image.root, "bitnami"), { recursive: true, force: true });
    rmSync(folder, { recursive: true });
  });

  /** Creates a host and a volume. Returns a function that starts a container with them, as `docker run` would. */
  async function prepare(
    name: string,
    args: string[],
    options: Partial<ContainerOptions> = {},
    family: 4 | 6 = 4,
  ) {
    const host = await network.add(name, family);
    // Like Docker, initialize the volume with the permissions that the directory has in the image.
    await run("cp", "-a", join(image.root, VOLUME), join(folder, name));
    const command = [...image.config.Entrypoint, ...(args.length > 0 ? args : (image.config.Cmd ?? []))];
    const mounts = [{ source: join(folder, name), destination: VOLUME }];
    const start = (changes: Partial<ContainerOptions> = {}): Container => {
      const defaults = { env: {}, uid: 54_321, memoryBytes: 256 * MIB };
      containers.push(
        new Container({ image, network, host, command, mounts, ...defaults, ...options, ...changes }),
      );
      return containers.at(-1)!;
    };
    return { start, address: host.address, mounts };
  }

  const checkHealth = (container: Container) => container.exec(...image.config.Healthcheck.Test.slice(1));

  async function healthy(container: Container): Promise<Container> {
    await waitUntil(
      "the health check passes",
      () => !container.isRunning || checkHealth(container).then(() => true),
    );
    assert.ok(container.isRunning, "the container has exited");
    return container;
  }

  for (const engine of ["memory", "rocksdb"]) {
    it(`keeps its data across SIGKILL and SIGTERM with the ${engine} engine`, async () => {
      const { start, address } = await prepare("member", [`--storage=${engine}`]);
      let container = await healthy(start());
      assert.equal((await fetch(`http://${address}:2379/readyz`)).status, 200);
      assert.equal(await container.exec("id", "-u"), "54321\n");
      assert.match(await container.exec("grep", " / ", "/proc/mounts"), / ro[, ]/);
      for (const [signal, exitCode] of [["KILL", 137] as const, ["TERM", 0] as const]) {
        await container.exec("metastore", "put", signal, `before ${signal}`);
        assert.equal(await container.stop(signal), exitCode);
        container = await healthy(start());
        assert.equal(await container.exec("metastore", "get", signal, "--raw"), `before ${signal}`);
      }
    });
  }

  it("accepts clients from other hosts when started without arguments, and derives its storage quota from the memory limit", async () => {
    const { start, address } = await prepare("member", []);
    await healthy(start());
    const metrics = await (await fetch(`http://${address}:2379/metrics`)).text();
    const quotaBytes = Number(/^etcd_server_quota_backend_bytes (.*)$/m.exec(metrics)?.[1]);
    assert.equal(Math.floor(quotaBytes / MIB), 22);
  });

  it("can be started as /usr/local/bin/etcd, like etcd's image, and stays healthy with TLS and authentication", async () => {
    const urls = [
      "--listen-client-urls=https://0.0.0.0:2379",
      "--advertise-client-urls=https://member:2379",
      "--listen-metrics-urls=http://127.0.0.1:2381",
    ];
    const { start } = await prepare("member", ["/usr/local/bin/etcd", "--auto-tls", ...urls]);
    const container = await healthy(start());
    const connection = ["--endpoints=https://127.0.0.1:2379", "--insecure-skip-tls-verify"];
    for (const words of ["user add root:secret", "user grant root root", "auth enable"])
      await container.exec("metastore", ...words.split(" "), ...connection);
    await checkHealth(container);
  });

  it("is healthy with TLS and no address flags, and does not log the health check's connections", async () => {
    const { start, address } = await prepare("member", ["--auto-tls"]);
    const container = await healthy(start());
    // A check that runs before the metrics port is open sends its request to the client port.
    const startupLength = container.output.length;
    await container.exec(
      "metastore",
      "put",
      "a",
      "b",
      `--endpoints=https://${address}:2379`,
      "--insecure-skip-tls-verify",
    );
    await checkHealth(container);
    assert.equal(await container.stop("TERM"), 0);
    assert.doesNotMatch(container.output.slice(startupLength), /rejected connection/);
  });

  it("is unhealthy if its member listens on localhost only, unless HEALTHCHECK_HOST names that address", async () => {
    const { start, address } = await prepare("member", ["--listen-client-urls=http://127.0.0.1:2379"]);
    const container = start();
    await waitUntil("the check passes on localhost", () =>
      container.exec("env", "HEALTHCHECK_HOST=127.0.0.1", "metastore-healthcheck").then(() => true),
    );
    await assert.rejects(checkHealth(container), new RegExp(`no member listens on port 2379 of ${address}`));
  });

  it("forms a cluster with its default listen addresses on an IPv6-only network, and passes the probes", async () => {
    const names = ["n1", "n2", "n3"];
    const members = [];
    for (const name of names) {
      const flags = [
        `--name=${name}`,
        `--initial-cluster=${names.map((each) => `${each}=http://${each}:2380`).join()}`,
        `--initial-advertise-peer-urls=http://${name}:2380`,
        `--advertise-client-urls=http://${name}:2379`,
        // The chart's probes use this address.
        "--listen-metrics-urls=http://0.0.0.0:2381",
      ];
      members.push(await prepare(name, flags, { memoryBytes: 512 * MIB }, 6));
    }
    const started = members.map(({ start }) => start());
    for (const container of started) await healthy(container);
    const first = started[0]!;
    assert.equal((await first.exec("hostname", "--all-ip-addresses")).trim(), members[0]!.address);
    const probes = members.flatMap(({ address }) =>
      ["livez", "readyz"].map((path) => `http://[${address}]:2381/${path}`),
    );
    const script =
      "for (const url of process.argv.slice(1)) fetch(url).then(({ status }) => console.log(String(status)))";
    assert.equal(await first.exec("node", "-e", script, ...probes), "200\n".repeat(probes.length));
    await first.exec(
      "etcdctl",
      "--endpoints=http://localhost:2379",
      "endpoint",
      "health",
      "--cluster",
      TIMEOUT,
    );
  });

  it("runs the commands that need temporary files, saved state or contexts", async () => {
    const container = await healthy((await prepare("member", [], { memoryBytes: 1_024 * MIB })).start());
    const script = `set -euo pipefail
      export METASTORE_TIMEOUT=30s
      metastore context add local --endpoints 127.0.0.1:2379
      node -e 'for (let i = 0; i < 12; i++) console.log("K" + i + "=" + "x".repeat(1e6))' > large.env
      metastore import large.env --format env --yes
      metastore archive keygen key.txt > key.pub
      metastore snapshot save backup.age --encrypt-to "$(cat key.pub)"
      metastore snapshot restore - --identity key.txt --data-dir restored < backup.age
      metastore archive run archive --plaintext &
      until metastore archive verify archive; do kill -0 $!; sleep 1; done
      kill $!`;
    await container.exec("bash", "-c", script);
  });

  it("has the standard labels, and neither npm nor binaries for other runtimes", async () => {
    const label = (name: string) => image.config.Labels[`org.opencontainers.image.${name}`];
    assert.equal(label("version"), JSON.parse(readFileSync("package.json", "utf8")).version);
    for (const name of ["source", "revision"]) assert.notEqual(label(name), undefined);
    const unwanted = ["-name", "npm", "-o", "-name", "npx", "-o", "-name", "*.bare"];
    assert.equal(await run("find", join(image.root, "usr/local"), ...unwanted), "");
  });

  it("starts on the data and the audit log of another user, if its group can write them", async () => {
    const { start, mounts } = await prepare("member", ["--audit-log=audit.log"]);
    await (await healthy(start())).stop("TERM");
    await run("chgrp", "-R", "54322", mounts[0]!.source);
    await run("chmod", "-R", "g+rwX,-t", mounts[0]!.source);
    const { output } = await healthy(start({ uid: 54_322 }));
    assert.match(output, /cannot restrict the permissions of the audit log/);
    assert.match(output, /its permissions cannot be restricted/);
  });

  it("does not start empty with the volume of Bitnami's image", async () => {
    const { start, mounts } = await prepare("member", []);
    const source = mkdtempSync(join(folder, "bitnami-"));
    await run("chmod", "755", source);
    for (const message of [
      /a volume is mounted under \/bitnami/,
      /etcd would use the data in \/bitnami\/etcd\/data/,
    ]) {
      const container = start({ mounts: [...mounts, { source, destination: "/bitnami/etcd" }] });
      assert.equal(await container.exited, 2);
      assert.match(container.output, message);
      await run("mkdir", "-p", "-m", "700", join(source, "data"));
    }
  });

  it("requires root's password with the Compose file of the migration guide, and passes its etcdctl health check", async function () {
    skipIf(this, missingPrograms("docker-compose"));
    const guide = readFileSync("docs/operations/migrate-from-etcd.md", "utf8");
    const file = join(folder, "compose.yaml");
    writeFileSync(file, /```yaml\n(.*?)```/s.exec(guide)![1]!);
    const config = await run(
      "env",
      "ETCD_ROOT_PASSWORD=secret",
      "docker-compose",
      `--file=${file}`,
      "config",
      "--format=json",
    );
    const { environment, healthcheck, volumes } = JSON.parse(config).services.etcd;
    assert.equal(volumes[0].target, VOLUME);
    const { start, address } = await prepare("etcd", [], { env: environment, memoryBytes: 512 * MIB });
    const container = await healthy(start());
    // The output of "config" is a Compose file again, so it still escapes the dollar sign.
    await container.exec("sh", "-c", `${healthcheck.test[1].replaceAll("$$", "$")} ${TIMEOUT}`);
    const check = [
      "etcdctl",
      "endpoint",
      "health",
      "--dial-timeout=3s",
      TIMEOUT,
      "--user=root",
      "--password",
    ];
    await container.exec(...check, "secret");
    await assert.rejects(container.exec(...check, "wrong"), /authentication failed/);
    assert.equal((await fetch(`http://${address}:2379/v1/keys/a`)).status, 401);
  });

  it("forms a cluster from the members of the Compose file, which are unhealthy without a quorum", async function () {
    skipIf(this, missingPrograms("docker-compose"));
    const services = await composeServices();
    const members = [];
    for (const name of ["n1", "n2", "n3"]) {
      const { command, environment, mem_limit } = services[name]!;
      const uid = Number.parseInt(image.config.User, 10);
      members.push(await prepare(name, command, { env: environment, uid, memoryBytes: Number(mem_limit) }));
    }
    const first = members[0]!.start();
    await waitUntil("the health check reports the missing quorum", () =>
      checkHealth(first).then(
        () => false,
        (error: Error) => error.message.includes("returned status 503"),
      ),
    );
    for (const container of [first, ...members.slice(1).map(({ start }) => start())])
      await healthy(container);
    assert.equal((await first.exec("metastore", "member", "list")).match(/, started, /g)?.length, 3);
    const prometheus = parse(readFileSync(services["prometheus"]!.volumes[0]!.source, "utf8"));
    for (const target of prometheus.scrape_configs[0].static_configs[0].targets) {
      const metrics = await first.exec(
        "node",
        "-e",
        `fetch("http://${target}/metrics").then((r) => r.text()).then(console.log)`,
      );
      assert.match(metrics, /^etcd_server_has_leader 1$/m);
    }
  });
});
