/** Checks the Helm chart with Helm and with a real kube-apiserver. No container runs. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse, parseAllDocuments } from "yaml";
import { ApiServer } from "../../compatibility/clients/kubernetes/api-server.ts";
import { Store } from "../../compatibility/clients/kubernetes/store.ts";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { CHART, helmArguments, NAMESPACE, objectOf, render } from "./chart.ts";
import { missingPrograms, run } from "./tools.ts";

const allFeatures = [
  ...["tls", "tls.certManager", "auth", "backup", "serviceMonitor", "prometheusRule"].map(
    (key) => `${key}.enabled=true`,
  ),
  "auth.rootPasswordSecret=root",
  "backup.existingClaim=backups",
];
const variants: Record<string, readonly string[]> = {
  "the default values": [],
  "all features": allFeatures,
  "one member and custom settings": [
    ...allFeatures,
    "replicas=1",
    "antiAffinity=preferred",
    "storage.className=fast",
    "storage.quotaBytes=8589934592",
    "tls.certManager.clientIssuerRef.name=company",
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
    "replica=5": "replica",
    "storage.engine=bolt": "engine",
    "resources.limits.memory=null": "memory",
    "auth.enabled=true": "rootPasswordSecret",
    "backup.enabled=true": "existingClaim",
    "tls.certManager.enabled=true": "enabled",
    "extraEnv[0].name=ETCD_INITIAL_CLUSTER_STATE": "extraEnv",
  })) {
    it(`rejects ${setting}`, () =>
      assert.rejects(render([setting]), new RegExp(`of the schema.*${field}`, "s")));
  }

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

    it("is installed, upgraded and scaled without changing an immutable field", async () => {
      await withServer("helm", "install", "metastore", CHART, ...helmArguments(allFeatures));
      const upgrade = (setting: string) =>
        withServer("helm", "upgrade", "metastore", CHART, "--reset-then-reuse-values", `--set=${setting}`);
      await upgrade("image.tag=next");
      await upgrade("replicas=5");
      // The restore procedure relies on an upgrade to re-create the StatefulSet.
      await kubectl("delete", "statefulset", "metastore");
      await upgrade("bootstrap=false");
      const fields = "jsonpath={.spec.replicas} {.spec.template.spec.containers[0].image}";
      assert.equal(await kubectl("get", "statefulset", "metastore", "-o", fields), "5 metastore:next");
    });
  });
});
