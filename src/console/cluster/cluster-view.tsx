/** The cluster view. */

import { PageHeader } from "../components/index.ts";

export function ClusterView() {
  return <PageHeader title="Cluster" />;
}
