/** The table of quotas per prefix in the cluster view. */

import {
  type JsonQuota,
  prefixText,
  type QuotaResource,
  quotaResources,
  quotaWarningRatio,
  usageText,
} from "../../lib/api/quota.ts";
import { requestJson } from "../api.ts";
import { Card, Meter, Table } from "../components/index.ts";
import { useResource } from "../use-resource.ts";

const POLL_INTERVAL_MS = 3_000;

/** Shows nothing unless a prefix that the user may read has a quota. */
export function QuotaTable() {
  const load = (signal: AbortSignal) => requestJson<{ quotas: JsonQuota[] }>("/v1/quotas", { signal });
  const { data, error } = useResource(load, [], POLL_INTERVAL_MS);
  if (data === undefined || data.quotas.length === 0) return null;
  return (
    <Card title="Quotas" actions={<span class="muted small">{error ? "Out of date" : "Per prefix"}</span>}>
      <Table label="Usage of each prefix that has a quota">
        <thead>
          <tr>
            <th>Prefix</th>
            <th>Keys</th>
            <th>Bytes</th>
            <th>History</th>
          </tr>
        </thead>
        <tbody>
          {data.quotas.map((quota) => (
            <tr key={quota.prefix ?? ` ${quota.prefixB64}`}>
              <th scope="row" class="mono">
                {quota.prefix ?? prefixText(atob(quota.prefixB64 ?? ""))}
              </th>
              {quotaResources.map((resource) => (
                <UsageCell key={resource.name} quota={quota} resource={resource} />
              ))}
            </tr>
          ))}
        </tbody>
      </Table>
    </Card>
  );
}

function UsageCell({ quota, resource }: { readonly quota: JsonQuota; readonly resource: QuotaResource }) {
  const [used, max] = [quota[resource.used], quota[resource.max]];
  const share = used === undefined || max === undefined ? undefined : used / max;
  return (
    <td class="quota-usage">
      <div class={share === undefined ? "muted" : undefined}>{usageText(resource, used, max)}</div>
      {share !== undefined && (
        <Meter share={share} tone={share >= 1 ? "bad" : share >= quotaWarningRatio ? "warning" : "accent"} />
      )}
    </td>
  );
}
