/** The keys view. */

import { PageHeader } from "../components/index.ts";

export function KeysView() {
  return <PageHeader title="Keys" />;
}
