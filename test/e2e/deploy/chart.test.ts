/** Checks the Helm chart with Helm and with a real kube-apiserver. No container runs. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse, parseAllDocuments } from "yaml";
import { ApiServer } from "../../compatibility/clients/kubernetes/api-server.ts";
import { Store } from "../../compatibility/clients/kubernetes/store.ts";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { CHART, commandOf, helmArguments, NAMESPACE, objectOf, render } from "./chart.ts";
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
const variants: Record<string, readonly string[]> = {
  "the default values": [],
  "no client TLS": ["tls.enabled=false"],
  "all features": allFeatures,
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

/** Returns a definition of a custom resource that accepts any fields. */
function permissiveDefinition(group: string, kind: string): string {
  const plural = `${kind.toLowerCase()}s`;
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  return JSON.stringify({
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { kind, plural },
      versions: [{ name: "v1", served: true, storage: true, schema }],
    },
  });
}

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
    "force=true": /--set force=1 /,
    "force=2": /--set force=1 /,
    "service.type=LoadBalancer": /network policy admits only pods/,
    "restore.from=backup,backup.existingClaim=backups": /needs `helm install`/,
  })) {
    it(`rejects ${setting} under helm template`, () => assert.rejects(render([setting]), message));
  }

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

  it("requires the member list for a forced shrink under helm template, but not for the first sync", async () => {
    const [forced, larger] = await Promise.all([render(["force=1"]), render(["replicas=5"])]);
    assert.equal(commandOf(forced, "upgrade-check", larger), "metastore cluster resize 3 --force");
    for (const installed of [forced, undefined])
      assert.match(commandOf(forced, "upgrade-check", installed), /resize 3 --force --if-reachable$/);
  });

  it("rejects a rollback to another volume size before it removes a member", async () => {
    const [first, grown] = await Promise.all([render(["replicas=1"]), render(["storage.size=16Gi"])]);
    assert.throws(() => commandOf(first, "rollback-check", grown), /10Gi, but the volumes now have 16Gi/);
    assert.match(commandOf(first, "rollback-check", first), /^metastore cluster resize 1 /);
  });

  it("lets the pods create a cluster only in an installation", async () => {
    const state = async (...flags: string[]) =>
      objectOf(await render([], ...flags), "ConfigMap").data["ETCD_INITIAL_CLUSTER_STATE"];
    assert.deepEqual([await state(), await state("--is-upgrade")], ["new", "existing"]);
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
      hook: objectOf(manifests, "Job", "-upgrade-check").spec.template,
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
        ...["Certificate", "Issuer"].map((kind) => permissiveDefinition("cert-manager.io", kind)),
        ...["ServiceMonitor", "PrometheusRule"].map((kind) =>
          permissiveDefinition("monitoring.coreos.com", kind),
        ),
      ];
      await kubectl(
        "create",
        "-f",
        process.env["METASTORE_CRDS"] ?? write("definitions.json", definitions.join("\n")),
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

      const setStatus = (fields: object) => {
        const status = { replicas: 3, readyReplicas: 3, updatedReplicas: 3, ...fields };
        const patch = JSON.stringify({ status });
        return kubectl("patch", "statefulset", "metastore", "--subresource=status", "-p", patch);
      };
      const createClaim = (annotations = {}) => {
        const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
        const metadata = { name: "data-metastore-2", annotations };
        const claim = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec };
        return kubectl("create", "-f", write("claim.json", JSON.stringify(claim)));
      };

      async function peerSecret(generation: number): Promise<Record<string, string>> {
        const suffix = `-peer-tls-${generation}`;
        return objectOf(await kubectl("get", "secret", `metastore${suffix}`, "-o=yaml"), "Secret", suffix)
          .data;
      }

      /** Returns whether a member with the first secret accepts the certificate in the second. */
      function trusts(own: Record<string, string>, other: Record<string, string>): boolean {
        const certificate = new X509Certificate(atob(other["tls.crt"]!));
        return atob(own["ca.crt"]!)
          .split(/(?=-----BEGIN)/)
          .some((authority) => certificate.verify(new X509Certificate(authority).publicKey));
      }

      afterEach(async () => {
        await helm("uninstall", "metastore", "--no-hooks", "--ignore-not-found");
        await kubectl(
          "delete",
          "statefulset,job,service,configmap,secret,pdb,networkpolicy,serviceaccount",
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
        assert.equal(commandOf(await hooks(), "upgrade-check"), "metastore cluster resize 5");
      });

      it("rejects each unsafe change before it changes an object", async () => {
        await install();
        const objects = () => kubectl("get", "statefulset,configmap,secret", "-o=yaml");
        const installed = await objects();
        for (const [setting, message] of Object.entries({
          "storage.engine=rocksdb": /storage.engine cannot change from memory to rocksdb/,
          "clusterDomain=other": /clusterDomain cannot change/,
          "peerTls.secret=own": /peerTls cannot change from chart to secret/,
          "storage.size=16Gi": /Grow the volumes/,
          "storage.className=fast": /className cannot change/,
          "tls.enabled=false": /client TLS cannot change from required to off/,
          "peerTls.generation=3": /generation cannot change from 1 to 3/,
          "recoverFrom=metastore-0": /kubectl delete statefulset metastore/,
        })) {
          await assert.rejects(upgrade(setting, "force=2"), message);
        }
        assert.equal(await objects(), installed);
      });

      it("turns client TLS on and off only through allowPlaintext", async () => {
        await install("tls.enabled=false");
        await assert.rejects(upgrade("tls.enabled=true"), /from off to required/);
        await upgrade("tls.enabled=true", "tls.allowPlaintext=true");
        await setStatus({ currentRevision: "a", updateRevision: "b" });
        await assert.rejects(upgrade("tls.allowPlaintext=false", "force=3"), /TLS cannot take its next step/);
        await setStatus({ updateRevision: "a" });
        await upgrade("tls.allowPlaintext=false");
        await assert.rejects(upgrade("tls.enabled=false"), /from required to off/);
      });

      it("rejects an upgrade until an update or a rollback has reached all pods, unless it is forced", async () => {
        await install();
        for (const status of [{ updateRevision: "b" }, { updateRevision: "a", updatedReplicas: 2 }]) {
          await setStatus({ currentRevision: "a", ...status });
          await assert.rejects(upgrade("image.tag=next"), /has not reached all pods.*--set force=2/);
        }
        await upgrade("force=2");
      });

      it("rejects even a forced upgrade while no pod is ready", async () => {
        await install();
        await setStatus({ readyReplicas: 0 });
        await assert.rejects(upgrade("force=2"), /installation has not finished/);
        await kubectl("create", "configmap", "metastore-created");
        await assert.rejects(upgrade("force=2"), /kubectl delete statefulset metastore.*--set force=2/);
      });

      it("lowers replicas only through a check that removes the members, even if the upgrade is forced", async () => {
        await install("replicas=5");
        const installed = await helm("get", "manifest", "metastore");
        await upgrade("force=2", "replicas=3");
        assert.equal(
          commandOf(await hooks(), "upgrade-check", installed),
          "metastore cluster resize 3 --force",
        );
        await kubectl("delete", "statefulset", "metastore");
        await assert.rejects(upgrade("force=3", "replicas=1"), /Add --set replicas=3/);
      });

      it("forces only the revision that force names, and no rollback", async () => {
        await install();
        await upgrade("force=2");
        assert.equal(
          commandOf(await hooks(), "upgrade-check"),
          "metastore cluster resize 3 --force --if-reachable",
        );
        assert.doesNotMatch(commandOf(await hooks(), "rollback-check"), /--force/);
        await upgrade();
        assert.equal(commandOf(await hooks(), "upgrade-check"), "metastore cluster resize 3");
        await kubectl("delete", "statefulset", "metastore");
        await upgrade();
        assert.doesNotMatch(commandOf(await hooks(), "upgrade-check"), /--force/);
      });

      it("skips the check of a recovery only while the StatefulSet is deleted, also after a failed scale-up", async () => {
        await install("replicas=5");
        const installed = await helm("get", "manifest", "metastore");
        await kubectl("delete", "statefulset", "metastore");
        await upgrade("recoverFrom=metastore-1", "replicas=3");
        assert.equal(
          commandOf(await hooks(), "upgrade-check", installed),
          "metastore cluster resize 3 --force --if-reachable",
        );
        await upgrade();
        assert.equal(commandOf(await hooks(), "upgrade-check"), "metastore cluster resize 3");
      });

      it("keeps the peer certificate in upgrades and rollbacks", async () => {
        await install();
        const installed = await peerSecret(1);
        await upgrade("replicas=9");
        await helm("rollback", "metastore", "--no-hooks");
        assert.deepEqual(await peerSecret(1), installed);
        const host = `metastore-8.metastore-headless.${NAMESPACE}.svc.cluster.local`;
        assert.ok(new X509Certificate(atob(installed["tls.crt"]!)).checkHost(host));
      });

      it("lets only consecutive generations of the peer certificate trust each other", async () => {
        await install();
        const secrets = [await peerSecret(1)];
        for (const generation of [2, 3]) {
          await upgrade(`peerTls.generation=${generation}`);
          secrets.push(await peerSecret(generation));
        }
        assert.deepEqual(
          secrets.map((own) => secrets.map((other) => trusts(own, other))),
          [
            [true, true, false],
            [true, true, true],
            [false, true, true],
          ],
        );
      });

      it("rejects an upgrade that would replace a deleted peer certificate", async () => {
        await install();
        await kubectl("delete", "secret", "metastore-peer-tls-1");
        await assert.rejects(upgrade(), /metastore-peer-tls-1 is missing/);
      });

      it("has Kubernetes reject another engine and another peer certificate from helm template", async () => {
        await apply();
        const applied = await peerSecret(1);
        await assert.rejects(apply("storage.engine=rocksdb"), /updates to statefulset spec .* are forbidden/);
        assert.deepEqual(await peerSecret(1), applied);
      });

      it("restores the first member from the release's archive, and forbids an empty cluster", async () => {
        await install(...allFeatures, "restore.from=archive", "restore.identitySecret=key");
        const manifests = await hooks();
        assert.match(
          commandOf(manifests, "restore"),
          /^metastore archive restore s3:\/\/bucket\/path .*--name metastore-0 .*--identity /,
        );
        const options = ["--dry-run=server", "--validate=strict", "--warnings-as-errors"];
        await kubectl("apply", ...options, "-f", write("hooks.yaml", manifests));
        const state = "-o=jsonpath={.data.ETCD_INITIAL_CLUSTER_STATE}";
        assert.equal(await kubectl("get", "configmap", "metastore", state), "existing");
      });

      it("has the guide save the values of the last successful change, and keep the file if there is none", async () => {
        const variables = [`KUBECONFIG=${join(folder, "kubeconfig")}`, `HELM_NAMESPACE=${NAMESPACE}`];
        const save = () => run("env", `--chdir=${folder}`, ...variables, "sh", "-c", blockOf("save-values"));
        const saved = () => parse(readFileSync(join(folder, "metastore-values.yaml"), "utf8"));
        await install();
        await upgrade("replicas=5", "force=2");
        await assert.rejects(helm("rollback", "metastore", "1", "--timeout=1ms"));
        assert.match(await helm("get", "values", "metastore"), /null/);
        await save();
        assert.deepEqual(saved(), { replicas: 5 });
        await helm("uninstall", "metastore", "--no-hooks");
        await assert.rejects(save(), /not found/);
        assert.deepEqual(saved(), { replicas: 5 });
      });

      it("rejects an installation with another engine than that of the remaining claims", async () => {
        await createClaim({ "metastore/storage.engine": "rocksdb" });
        await assert.rejects(install(), /storage.engine cannot change from rocksdb to memory/);
      });

      it("rejects a restore while a member's volume claim exists", async () => {
        await createClaim();
        await assert.rejects(
          install("restore.from=backup", "restore.existingClaim=backups"),
          /data-metastore-2 exists/,
        );
      });
    });
  });
});
