/**
 * Runs a real Prometheus with the chart's ServiceMonitors and PrometheusRule, which it translates as the Prometheus
 * Operator would. Every `for` and every range of the rules is divided by `SPEED_UP`. Their thresholds stay as they are.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments, stringify } from "yaml";
import { freePorts } from "../../../support/harness/index.ts";
import { Program } from "../../../support/harness/program.ts";
import { CHART } from "../chart.ts";
import { run } from "../tools.ts";
import { kubeconfigPath, stateFolder } from "./cluster.ts";
import { eventually } from "./kubectl.ts";
import { NAMESPACE } from "./release.ts";

const SPEED_UP = 20;
const INTERVAL = "2s";
const UNIT_SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3_600, d: 86_400 };

interface ServiceMonitor {
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly selector: { readonly matchLabels: Record<string, string> };
    readonly endpoints: readonly [{ readonly port: string; readonly relabelings: Record<string, unknown>[] }];
  };
}

function shortenDurations(rules: string): string {
  return rules.replaceAll(
    /(?<=for: |\[)(\d+)([smhd])\b/g,
    (_, count: string, unit: string) => `${Math.ceil((Number(count) * UNIT_SECONDS[unit]!) / SPEED_UP)}s`,
  );
}

function scrapeConfig({ metadata, spec }: ServiceMonitor): object {
  const [{ port, relabelings }] = spec.endpoints;
  const keep = (label: string, regex: string) => ({
    action: "keep",
    source_labels: [`__meta_kubernetes_${label.replaceAll(/\W/g, "_")}`],
    regex,
  });
  return {
    job_name: metadata.name,
    kubernetes_sd_configs: [
      { role: "endpoints", kubeconfig_file: kubeconfigPath, namespaces: { names: [NAMESPACE] } },
    ],
    relabel_configs: [
      ...Object.entries(spec.selector.matchLabels).map(([name, value]) =>
        keep(`service_label_${name}`, value),
      ),
      keep("endpoint_port_name", port),
      ...relabelings.map(({ targetLabel, sourceLabels, ...rest }) => ({
        ...rest,
        target_label: targetLabel,
        source_labels: sourceLabels,
      })),
    ],
  };
}

export class Prometheus {
  readonly #folder = mkdtempSync(join(stateFolder, "prometheus-"));
  #program: Program | undefined;
  #url = "";

  async start(): Promise<void> {
    const settings = [
      "serviceMonitor.enabled=true,prometheusRule.enabled=true",
      "archive.enabled=true,archive.url=s3://unused,archive.plaintext=true",
    ];
    const manifests = await run(
      "helm",
      "template",
      "metastore",
      CHART,
      `--namespace=${NAMESPACE}`,
      `--set=${settings}`,
    );
    const specsOf = (kind: string) =>
      parseAllDocuments(manifests).flatMap((each) => (each.get("kind") === kind ? [each.toJS()] : []));
    const config = {
      global: { scrape_interval: INTERVAL, evaluation_interval: INTERVAL },
      rule_files: ["rules.yaml"],
      scrape_configs: specsOf("ServiceMonitor").map(scrapeConfig),
    };
    const rules = stringify(specsOf("PrometheusRule")[0].spec, { lineWidth: 0 });
    writeFileSync(join(this.#folder, "rules.yaml"), shortenDurations(rules));
    writeFileSync(join(this.#folder, "config.yaml"), stringify(config));
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const flags = [
      "--config.file=config.yaml",
      "--storage.tsdb.path=data",
      `--web.listen-address=${address}`,
    ];
    this.#url = `http://${address}/api/v1/query`;
    this.#program = new Program(["prometheus", ...flags], { cwd: this.#folder });
    await this.#program.prints("Server is ready to receive web requests");
  }

  async stop(): Promise<void> {
    await this.#program?.kill();
    rmSync(this.#folder, { recursive: true });
  }

  /** Waits until all of these alerts fire at the same time. */
  async untilFiring(...names: string[]): Promise<void> {
    await eventually(async () => {
      const firing = await this.#labelValues('ALERTS{alertstate="firing"}', "alertname");
      assert.ok(
        names.every((name) => firing.includes(name)),
        `expected ${names} to fire, but found [${firing}]`,
      );
    });
  }

  /** Waits until exactly these pods are scraped and no alert is even pending, so that none can fire in this state. */
  async untilQuiet(pods: readonly string[]): Promise<void> {
    await eventually(async () => {
      assert.deepEqual(await this.#labelValues("up == 1", "instance"), pods.toSorted());
      assert.deepEqual(await this.#labelValues("ALERTS", "alertname"), []);
    });
  }

  async #labelValues(query: string, label: string): Promise<string[]> {
    const response = await fetch(`${this.#url}?${new URLSearchParams({ query })}`);
    const { data } = (await response.json()) as { data: { result: { metric: Record<string, string> }[] } };
    return data.result.map(({ metric }) => metric[label]!).sort();
  }
}
