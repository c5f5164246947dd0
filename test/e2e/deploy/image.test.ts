/** Tests the container image and the Compose file of deploy/docker. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { skipIf } from "../../support/harness/skip.ts";
import { Container, type ContainerOptions } from "./container.ts";
import { buildImage, type Image, missingContainerSupport } from "./image.ts";
import { Network } from "./network.ts";
import { missingPrograms, run, waitUntil } from "./tools.ts";

const MIB = 2 ** 20;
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
    rmSync(folder, { recursive: true });
  });

  /** Creates a host and a volume. Returns a function that starts a container with them, as `docker run` would. */
  async function prepare(name: string, args: string[], options: Partial<ContainerOptions> = {}) {
    const host = await network.add(name);
    // Like Docker, initialize the volume with the permissions that the directory has in the image.
    await run("cp", "-a", join(image.root, VOLUME), join(folder, name));
    const command = [...image.config.Entrypoint, ...(args.length > 0 ? args : (image.config.Cmd ?? []))];
    const mounts = [{ source: join(folder, name), destination: VOLUME }];
    const start = (): Container => {
      const defaults = { env: {}, uid: 54_321, memoryBytes: 256 * MIB };
      containers.push(new Container({ image, network, host, command, mounts, ...defaults, ...options }));
      return containers.at(-1)!;
    };
    return { start, address: host.address };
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
