/**
 * Evaluates the alert rules without waiting for them. Two scrapes of a real cluster are extended to half an hour in
 * which the cluster goes on behaving as it did between them, and promtool evaluates the rules on that.
 */

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Member } from "../../e2e/cluster/harness/index.ts";
import { type AlertName, rules } from "./rules.ts";

const MINUTES = 30;
const expressions = Object.values(rules).join();

export interface Scrape {
  readonly atMs: number;
  /** The value of each series, by its name and labels. The labels include `instance`. */
  readonly samples: ReadonlyMap<string, number>;
  /** The type of each metric family, such as "gauge". */
  readonly types: ReadonlyMap<string, string>;
}

/** Reads the metrics of all members, and adds the series `up` as Prometheus does. */
export async function scrape(members: readonly Member[]): Promise<Scrape> {
  const samples = new Map<string, number>();
  const types = new Map([["up", "gauge"]]);
  for (const { name: instance, endpoint, isUp } of members) {
    samples.set(`up{instance="${instance}"}`, isUp ? 1 : 0);
    const text = isUp ? await (await fetch(`http://${endpoint}/metrics`)).text() : "";
    for (const [, name = "", type = ""] of text.matchAll(/^# TYPE (\w+) (\w+)$/gm)) types.set(name, type);
    for (const [, name, labels, value] of text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm))
      samples.set(`${name}{instance="${instance}"${labels ? `,${labels}` : ""}}`, Number(value));
  }
  return { atMs: performance.now(), samples, types };
}

export const nameOf = (series: string): string => series.slice(0, series.indexOf("{"));

/**
 * Returns the alerts that fire after half an hour. Counters keep rising as they did between the scrapes, and gauges
 * keep their last value.
 *
 * @param isTrend - If true, the gauges instead take the half hour to move from their first to their last value.
 */
export async function firingAlerts(
  before: Scrape,
  after: Scrape,
  isTrend: boolean,
  folder: string,
): Promise<AlertName[]> {
  const minutes = (after.atMs - before.atMs) / 60_000;
  const series = [...after.samples].flatMap(([name, last]) => {
    const first = before.samples.get(name) ?? 0;
    // Most gRPC series stay at zero, and would only slow the evaluation down.
    if (!expressions.includes(nameOf(name)) || (name.startsWith("grpc_server_handled") && last === 0))
      return [];
    const isGauge = after.types.get(nameOf(name)) === "gauge";
    const valueAt = (minute: number): number => {
      if (!isGauge) return ((last - first) * minute) / minutes;
      return isTrend ? first + ((last - first) * minute) / MINUTES : last;
    };
    return {
      series: name,
      values: Array.from({ length: MINUTES + 1 }, (_, at) => valueAt(at).toFixed(3)).join(" "),
    };
  });
  const [ruleFile, testFile] = [join(folder, "rules.json"), join(folder, "test.json")];
  const alerts = Object.entries(rules).map(([alert, [expr, held]]) => ({ alert, expr, for: `${held}m` }));
  writeFileSync(ruleFile, JSON.stringify({ groups: [{ name: "etcd", rules: alerts }] }));
  // The test expects no alerts, so that promtool prints those that fire.
  const query = {
    expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: `${MINUTES}m`,
    exp_samples: [],
  };
  const tests = [{ interval: "1m", input_series: series, promql_expr_test: [query] }];
  writeFileSync(testFile, JSON.stringify({ rule_files: [ruleFile], evaluation_interval: "1m", tests }));
  return await new Promise((resolve, reject) => {
    execFile("promtool", ["test", "rules", testFile], (error, stdout, stderr) => {
      const firing = [...(stdout + stderr).matchAll(/\{alertname="(\w+)"\}/g)].map(
        ([, name]) => name as AlertName,
      );
      if (error !== null && firing.length === 0) reject(new Error(`promtool failed: ${stdout}${stderr}`));
      else resolve(firing.sort());
    });
  });
}
