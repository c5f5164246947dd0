/** The leases view. */

import { PageHeader } from "../components/index.ts";

export function LeasesView() {
  return <PageHeader title="Leases" />;
}
