/** Checks the Helm chart with Helm and with a real kube-apiserver. No container runs. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse, parseAllDocuments } from "yaml";
import { ApiServer } from "../../compatibility/clients/kubernetes/api-server.ts";
import { Store } from "../../compatibility/clients/kubernetes/store.ts";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import {
  CHART,
  helmArguments,
  NAMESPACE,
  objectOf,
  type PodTemplate,
  permissiveDefinition,
  render,
} from "./chart.ts";
import { blockOf } from "./kubernetes/guide.ts";
import { missingPrograms, run } from "./tools.ts";

const allFeatures = [
  ...["tls.certManager", "backup", "archive", "serviceMonitor", "prometheusRule"].map(
    (key) => `${key}.enabled=true`,
  ),
  "backup.existingClaim=backups",
  "archive.url=s3://bucket/path",
  "archive.envSecret=s3",
  "archive.encryptTo={age1a,age1b}",
];
const restore = ["restore.from=archive", "restore.url=s3://bucket/source", "restore.identitySecret=key"];
const variants: Record<string, readonly string[]> = {
  "the default values": [],
  "no client TLS": ["tls.enabled=false"],
  "all features": [...allFeatures, ...restore],
  "one member and custom settings": [
    ...allFeatures,
    "replicas=1",
    "antiAffinity=preferred",
    "storage.className=fast",
    "storage.quotaBytes=8589934592",
    "tls.allowPlaintext=true",
    "tls.certManager.issuerRef.name=company",
    "peerTls.certManager.enabled=true",
    "archive.url=",
    "archive.existingClaim=archive",
    "service.type=LoadBalancer",
    "service.annotations.team=a",
    "networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8",
    "networkPolicy.metrics[0].namespaceSelector.matchLabels.team=a",
    "serviceAccount.name=store",
    "topologySpreadConstraints[0].maxSkew=1",
    "topologySpreadConstraints[0].topologyKey=zone",
    "topologySpreadConstraints[0].whenUnsatisfiable=DoNotSchedule",
    "extraVolumes[0].name=jwt",
    "extraVolumes[0].secret.secretName=jwt",
    "extraVolumeMounts[0].name=jwt",
    "extraVolumeMounts[0].mountPath=/etc/jwt",
    "tls.serverSecret=server",
    "image.pullSecrets={registry}",
    "extraEnv[0].name=ETCD_LOG_LEVEL",
    "extraEnv[0].value=debug",
    "podLabels.team=a",
    "priorityClassName=high",
  ],
};

describe("The Helm chart", function () {
  this.timeout(600_000);

  before(function () {
    skipIf(this, missingPrograms("helm"));
  });

  for (const [name, settings] of Object.entries(variants)) {
    it(`passes helm lint with ${name}`, () =>
      run("helm", "lint", "--strict", CHART, ...helmArguments(settings)));
  }

  for (const [setting, field] of Object.entries({
    "replicas=0": "replicas",
    "replicas=2": "replicas",
    "archive.enabled=true,archive.plaintext=true": "url",
    "archive.enabled=true,archive.url=s3://bucket": "encryptTo",
    "replica=5": "replica",
    "storage.engine=bolt": "engine",
    "resources.limits.memory=null": "memory",
    "force=true": "force",
    "tls.admin=": "admin",
    "backup.enabled=true": "existingClaim",
    "tls.certManager.enabled=true,tls.enabled=false": "enabled",
    "extraEnv[0].name=ETCD_INITIAL_CLUSTER_STATE": "extraEnv",
  })) {
    it(`rejects ${setting}`, () =>
      assert.rejects(render([setting]), new RegExp(`of the schema.*${field}`, "s")));
  }

  for (const [setting, message] of Object.entries({
    "recoverFrom=metastore-3": /not a pod of this release/,
    "resources.limits.memory=256Mi": /at least 384Mi/,
    "service.type=LoadBalancer": /network policy admits only pods/,
    "restore.from=archive,archive.url=s3://bucket": /its source is not set/,
  })) {
    it(`rejects ${setting} under helm template`, () => assert.rejects(render([setting]), message));
  }

  it("renders the same objects each time, for an installation and for an upgrade", async () => {
    for (const settings of [[], [...allFeatures, ...restore]])
      assert.equal(await render(settings), await render(settings, "--is-upgrade"));
  });

  it("applies the usual overrides to every object and pod", async () => {
    const digest = `sha256:${"a".repeat(64)}`;
    const manifests = await render([
      ...[...allFeatures, ...restore, "fullnameOverride=store", "commonLabels.team=a", "podLabels.tier=b"],
      ...["global.imageRegistry=mirror", `image.digest=${digest}`, "extraVolumes[0].name=ca"],
      "affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight=1",
    ]);
    const objects = parseAllDocuments(manifests).map((each) => each.toJS());
    for (const { kind, metadata } of objects.filter(({ kind }) => kind !== "PersistentVolumeClaim"))
      assert.deepEqual([kind, metadata.name.split("-")[0], metadata.labels.team], [kind, "store", "a"]);
    const pods: PodTemplate[] = objects.flatMap(
      ({ spec }) => (spec?.jobTemplate?.spec ?? spec)?.template ?? [],
    );
    assert.equal(pods.length, 7);
    for (const { metadata, spec } of pods) {
      assert.deepEqual([metadata.labels["team"], metadata.labels["tier"]], ["a", "b"]);
      assert.equal(spec.containers[0].image, `mirror/metastore@${digest}`);
      assert.ok("nodeAffinity" in spec.affinity);
      assert.ok(spec.volumes.some(({ name }) => name === "ca"));
    }
    assert.match(manifests, /podAntiAffinity/);
  });

  it("mounts no required secret in a Job that runs before cert-manager has issued it", async () => {
    const manifests = await render([...allFeatures, ...restore, "peerTls.certManager.enabled=true"]);
    for (const job of ["-check", "-restore"])
      for (const volume of objectOf(manifests, "Job", job).spec.template.spec.volumes)
        assert.doesNotMatch(JSON.stringify(volume), /^(?!.*"optional":true).*secretName/);
  });

  it("restores the chosen chain from one archive, and writes to another", async () => {
    const manifests = await render([...allFeatures, ...restore, "restore.chain=second"]);
    assert.match(
      objectOf(manifests, "Job", "-restore").spec.template.spec.containers[0].args!.join(" "),
      /^metastore archive restore s3:\/\/bucket\/source .*--name metastore-0 .*--identity .*--chain second$/,
    );
    const [archiver] = objectOf(manifests, "Deployment", "-archiver").spec.template.spec.containers;
    assert.equal(archiver.command[3], "s3://bucket/path");
  });

  it("renders no volume claim as a hook under helm template, because Argo CD would delete it", async () => {
    const claim = parseAllDocuments(await render(restore)).find(
      (each) => each.get("kind") === "PersistentVolumeClaim",
    );
    assert.doesNotMatch(String(claim), /hook/);
    assert.match(String(claim), /Prune=false,Delete=false/);
  });

  it("has no symbolic link, which a copy would break and npm would leave out", async () => {
    assert.equal(await run("find", CHART, "-type", "l"), "");
  });

  it("has no emptyDir volume, which would stop a plain kubectl drain", async () => {
    assert.doesNotMatch(await render(allFeatures), /emptyDir/);
  });

  it("renders no object twice under helm template, because Argo CD would keep only the last", async () => {
    const names = parseAllDocuments(await render(allFeatures)).map(
      (each) => `${each.get("kind")} ${each.getIn(["metadata", "name"])}`,
    );
    assert.deepEqual(names, [...new Set(names)]);
  });

  it("keeps the pod template when replicas changes, so that no member restarts", async () => {
    const template = async (replicas: number) =>
      objectOf(await render([`replicas=${replicas}`]), "StatefulSet").spec.template;
    assert.deepEqual(await template(5), await template(3));
  });

  it("lets no pod on a dead node block a later archiver or backup", async () => {
    const manifests = await render(allFeatures);
    assert.equal(objectOf(manifests, "Deployment", "-archiver").spec.strategy.type, "RollingUpdate");
    assert.equal(objectOf(manifests, "CronJob", "-backup").spec.concurrencyPolicy, "Allow");
  });

  it("has a disruption budget that does not follow kubectl scale", async () => {
    assert.equal(objectOf(await render(["replicas=5"]), "PodDisruptionBudget").spec.minAvailable, 4);
  });

  it("lets the pods create an empty cluster only if the values name no source of data", async () => {
    const state = async (settings: readonly string[]) =>
      objectOf(await render(settings), "ConfigMap").data["ETCD_INITIAL_CLUSTER_STATE"];
    const states = await Promise.all([[], restore, ["recoverFrom=metastore-0"]].map(state));
    assert.deepEqual(states, ["new", "existing", "existing"]);
  });

  it("creates the cluster with authentication by default, for the certificate of its own pods", async () => {
    const variable = (manifests: string, name: string) =>
      objectOf(manifests, "StatefulSet").spec.template.spec.containers[0].env.find(
        (each) => each.name === name,
      )?.value;
    const [usual, issued] = await Promise.all([render([]), render([...allFeatures, "tls.admin=operator"])]);
    assert.equal(variable(usual, "METASTORE_INITIAL_ADMIN"), "admin");
    assert.equal(variable(issued, "METASTORE_INITIAL_ADMIN"), "operator");
    assert.equal(objectOf(issued, "Certificate", "-client").spec.commonName, "operator");
    // cert-manager writes no revocation list, and a member does not start without a file that it is given.
    assert.equal(variable(issued, "ETCD_CLIENT_CRL_FILE"), undefined);
  });

  it("admits its own pods to the client port, and only members to the peer port, if no clients are listed", async () => {
    const manifests = await render([...allFeatures, "networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8"]);
    const pods = {
      member: objectOf(manifests, "StatefulSet").spec.template,
      hook: objectOf(manifests, "Job", "-check").spec.template,
      backup: objectOf(manifests, "CronJob", "-backup").spec.jobTemplate.spec.template,
      archiver: objectOf(manifests, "Deployment", "-archiver").spec.template,
      other: { metadata: { labels: {} as Record<string, string> } },
    };
    const { ingress } = objectOf(manifests, "NetworkPolicy").spec;
    const admitted = (port: number) => {
      const sources = ingress.find((rule) => rule.ports[0].port === port)!.from ?? [{ podSelector: {} }];
      const selectors = sources.flatMap(({ podSelector }) => podSelector ?? []);
      return Object.entries(pods)
        .filter(([, { metadata }]) =>
          selectors.some(({ matchLabels = {} }) =>
            Object.entries(matchLabels).every(([key, value]) => metadata.labels[key] === value),
          ),
        )
        .map(([name]) => name);
    };
    assert.deepEqual(admitted(2379), ["member", "hook", "backup", "archiver"]);
    assert.deepEqual(admitted(2380), ["member"]);
    assert.deepEqual(admitted(2381), Object.keys(pods));
  });

  it("has the rules of deploy/prometheus/alerts.yaml, for the job that its ServiceMonitor creates", async () => {
    const manifests = await render(allFeatures);
    const job = objectOf(manifests, "ServiceMonitor").spec.endpoints[0]?.relabelings[0]?.replacement;
    const rules = readFileSync(join(repositoryRoot, "deploy/prometheus/alerts.yaml"), "utf8");
    assert.ok(rules.includes('job="metastore"'));
    assert.deepEqual(
      objectOf(manifests, "PrometheusRule").spec,
      parse(rules.replaceAll('job="metastore', `job="${job}`)),
    );
  });

  it("makes the runbook links absolute if runbookBaseUrl is set", async () => {
    const manifests = await render([...allFeatures, "prometheusRule.runbookBaseUrl=https://example.com/"]);
    assert.match(manifests, /runbook_url: https:\/\/example.com\/docs\/operations\//);
  });

  describe("on kube-apiserver, in a namespace with the restricted Pod Security Standard", () => {
    let folder: string;
    let store: Store;
    let server: ApiServer;

    const write = (name: string, text: string): string => {
      writeFileSync(join(folder, name), text);
      return join(folder, name);
    };
    const withServer = (program: string, ...args: string[]) =>
      run(program, `--kubeconfig=${join(folder, "kubeconfig")}`, `--namespace=${NAMESPACE}`, ...args);
    const kubectl = (...args: string[]) => withServer("kubectl", `--cache-dir=${folder}`, ...args);

    before(async function () {
      skipIf(this, missingPrograms("kube-apiserver", "kubectl"));
      folder = mkdtempSync(join(tmpdir(), "metastore-chart-"));
      store = await Store.prepare(join(folder, "store"), 1, join(folder, "certificates"));
      await store.makeCertificates("root");
      await store.start();
      server = await ApiServer.start([findProgram("kube-apiserver")!], folder, store.apiServerFlags("root"));
      write("kubeconfig", server.kubeconfig);
      await kubectl("create", "namespace", NAMESPACE);
      await kubectl("label", "namespace", NAMESPACE, "pod-security.kubernetes.io/warn=restricted");
      const definitions = [
        ...["Certificate", "Issuer"].map((kind) => permissiveDefinition("cert-manager.io/v1", kind)),
        ...["ServiceMonitor", "PrometheusRule"].map((kind) =>
          permissiveDefinition("monitoring.coreos.com/v1", kind),
        ),
      ];
      await kubectl(
        "create",
        "-f",
        process.env["METASTORE_CRDS"] ??
          write("definitions.json", definitions.map((each) => JSON.stringify(each)).join("\n")),
      );
      await kubectl("wait", "--for=condition=Established", "--timeout=5m", "crd", "--all");
    });

    after(async () => {
      await server?.stop();
      await store?.close();
      if (folder !== undefined) rmSync(folder, { recursive: true });
    });

    for (const [name, settings] of Object.entries(variants)) {
      it(`passes a server-side dry run without warnings with ${name}`, async () => {
        const manifests = await render(settings);
        const options = ["--dry-run=server", "--validate=strict", "--warnings-as-errors"];
        const output = await kubectl("apply", ...options, "-f", write("manifests.yaml", manifests));
        assert.equal(
          output.match(/created \(server dry run\)/g)?.length,
          parseAllDocuments(manifests).length,
        );
      });
    }

    // No controller runs the Jobs here, so Helm only records the hooks.
    describe("with a release", () => {
      const helm = (command: string, ...args: string[]) => withServer("helm", command, ...args);
      const install = (...settings: string[]) =>
        helm("install", "metastore", CHART, "--no-hooks", ...helmArguments(settings));
      const upgrade = (...settings: string[]) =>
        helm(
          "upgrade",
          "metastore",
          CHART,
          "--no-hooks",
          "--reset-then-reuse-values",
          ...helmArguments(settings),
        );
      const hooks = () => helm("get", "hooks", "metastore");
      const apply = async (...settings: string[]) =>
        kubectl("apply", "-f", write("manifests.yaml", await render(settings, "--no-hooks")));

      const createClaim = (annotations = {}) => {
        const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
        const metadata = { name: "data-metastore-0", annotations };
        const claim = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec };
        return kubectl("create", "-f", write("claim.json", JSON.stringify(claim)));
      };

      beforeEach(async () => {
        for (const name of ["metastore-peer-tls", "metastore-server-tls", "metastore-client-tls", "s3"])
          await kubectl("create", "secret", "generic", name);
      });

      afterEach(async () => {
        await helm("uninstall", "metastore", "--no-hooks", "--ignore-not-found");
        await kubectl(
          "delete",
          "statefulset,job,pod,service,configmap,secret,pdb,networkpolicy,serviceaccount",
          "--all",
        );
        // No controller removes the finalizer of a claim.
        for (const claim of (await kubectl("get", "pvc", "-o=name")).split("\n").filter(Boolean)) {
          await kubectl("delete", claim, "--wait=false");
          await kubectl("patch", claim, "-p", '{"metadata":{"finalizers":null}}');
        }
      });

      it("is upgraded and scaled without changing an immutable field", async () => {
        await install(...allFeatures);
        await upgrade("image.tag=next", "replicas=5");
        const fields = "jsonpath={.spec.replicas} {.spec.template.spec.containers[0].image}";
        assert.equal(await kubectl("get", "statefulset", "metastore", "-o", fields), "5 metastore:next");
      });

      it("rejects each unsafe change before it changes an object", async () => {
        await install();
        const objects = () => kubectl("get", "statefulset,configmap,secret", "-o=yaml");
        const installed = await objects();
        for (const [setting, message] of Object.entries({
          "storage.engine=rocksdb": /storage.engine cannot change from memory to rocksdb/,
          "clusterDomain=other": /clusterDomain cannot change/,
          "peerTls.secret=own": /secrets are missing: own/,
          "storage.size=16Gi": /Grow the volumes/,
          "storage.className=fast": /className cannot change/,
        })) {
          await assert.rejects(upgrade(setting, "force=2"), message);
        }
        assert.equal(await objects(), installed);
      });

      it("fails at once with the commands for the secrets that are missing", async () => {
        await kubectl("delete", "secret", "metastore-peer-tls");
        await assert.rejects(
          install(),
          /missing: metastore-peer-tls\n.*metastore cert init "member=.*create secret generic metastore-peer-tls --from-file/s,
        );
        await install("hooks.checkInstallation=false");
      });

      it("may create a cluster if an upgrade enables it as a subchart", async () => {
        const parent = join(folder, "parent");
        mkdirSync(join(parent, "charts"), { recursive: true });
        cpSync(join(repositoryRoot, CHART), join(parent, "charts/metastore"), {
          recursive: true,
        });
        const dependencies = [{ name: "metastore", version: "*", condition: "metastore.enabled" }];
        write(
          "parent/Chart.yaml",
          JSON.stringify({ apiVersion: "v2", name: "shop", version: "1.0.0", dependencies }),
        );
        for (const isEnabled of [false, true])
          await helm(
            "upgrade",
            "--install",
            "metastore",
            parent,
            "--no-hooks",
            `--set=metastore.enabled=${isEnabled}`,
          );
        const state = "-o=jsonpath={.data.ETCD_INITIAL_CLUSTER_STATE}";
        assert.equal(await kubectl("get", "configmap", "metastore", state), "new");
      });

      it("has Kubernetes accept the output of helm template twice, but not with another engine", async () => {
        await apply();
        await apply("replicas=5");
        await assert.rejects(apply("storage.engine=rocksdb"), /updates to statefulset spec .* are forbidden/);
      });

      it("restores in an installation or an upgrade until the cluster has been created, and keeps the Job", async () => {
        await install(...restore);
        const manifests = await hooks();
        assert.match(manifests, /kind: PersistentVolumeClaim/);
        const { annotations } = objectOf(manifests, "Job", "-restore").metadata;
        assert.equal(annotations["helm.sh/hook"], "pre-install,pre-upgrade");
        assert.equal(annotations["helm.sh/hook-delete-policy"], undefined);
        const options = ["--dry-run=server", "--validate=strict", "--warnings-as-errors"];
        await kubectl("apply", ...options, "-f", write("hooks.yaml", manifests));
        await createClaim();
        await upgrade();
        assert.doesNotMatch(await hooks(), /kind: PersistentVolumeClaim/);
        await kubectl("create", "configmap", "metastore-created");
        await upgrade();
        assert.doesNotMatch(await hooks(), /name: metastore-restore/);
      });

      it("keeps the archiver's pod, which uploads the spool, if the guide's commands remove the cluster for a restore", async () => {
        await install(...allFeatures);
        const manifests = await render(allFeatures);
        const templates = {
          member: objectOf(manifests, "StatefulSet").spec.template,
          archiver: objectOf(manifests, "Deployment", "-archiver").spec.template,
        };
        for (const [name, { metadata }] of Object.entries(templates)) {
          const spec = { serviceAccountName: "metastore", containers: [{ name, image: "metastore" }] };
          const pod = { apiVersion: "v1", kind: "Pod", metadata: { ...metadata, name }, spec };
          await kubectl("create", "-f", write("pod.json", JSON.stringify(pod)));
        }
        const flags = `--kubeconfig=${folder}/kubeconfig --cache-dir=${folder} --namespace=${NAMESPACE}`;
        await run("bash", "-ec", blockOf("remove-cluster").replaceAll(/^kubectl/gm, `$& ${flags}`));
        assert.equal(
          await kubectl("get", "statefulset,deployment,pod", "-o=name"),
          "deployment.apps/metastore-archiver\npod/archiver\n",
        );
        // Another generation would replace the pod.
        await upgrade(...restore);
        assert.equal(
          await kubectl("get", "deploy/metastore-archiver", "-o=jsonpath={.metadata.generation}"),
          "1",
        );
      });

      it("keeps the archiver's spool on a claim that no pod owns, until the guide's commands replace it", async () => {
        const claim = () =>
          kubectl(
            "get",
            "pvc/metastore-spool",
            "-o=jsonpath={.metadata.uid}{.metadata.ownerReferences}{.metadata.deletionTimestamp}",
          );
        await install(...allFeatures);
        const uid = await claim();
        assert.match(uid, /^[-0-9a-f]{36}$/);
        const mounted = '-o=jsonpath={..volumes[?(@.name=="spool")].persistentVolumeClaim.claimName}';
        assert.equal(await kubectl("get", "deploy/metastore-archiver", mounted), "metastore-spool");
        await helm("uninstall", "metastore", "--no-hooks");
        await install(...allFeatures);
        assert.equal(await claim(), uid);
        // No controller removes the finalizer of a claim.
        await kubectl("patch", "pvc/metastore-spool", "-p", '{"metadata":{"finalizers":null}}');
        const flags = `--kubeconfig=${folder}/kubeconfig --cache-dir=${folder} --namespace=${NAMESPACE}`;
        await run("bash", "-ec", blockOf("replace-spool").replaceAll(/^kubectl/gm, `$& ${flags}`));
        await upgrade();
        assert.notEqual(await claim(), uid);
      });

      it("rejects an installation with another engine than that of the remaining claims", async () => {
        await createClaim({ "metastore/storage.engine": "rocksdb" });
        await assert.rejects(install(), /storage.engine cannot change from rocksdb to memory/);
      });

      it("rejects an installation if the volume claims of an earlier cluster are gone", async () => {
        await kubectl("create", "configmap", "metastore-created");
        await assert.rejects(install(), /delete configmap metastore-created/);
      });
    });
  });
});
