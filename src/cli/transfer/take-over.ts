/** Makes `import --dir` the last writer of the keys that already match their files. See "Plans" in ../DESIGN.md. */

import { ClientStore } from "../../client/index.ts";
import type { WriteLabel } from "../../history/index.ts";
import { countText } from "../../lib/text/format.ts";
import { Journal, type Plan } from "../../plan/index.ts";
import type { Connected } from "../framework/connected.ts";
import type { Output } from "../framework/output/output.ts";
import { withProgress } from "../framework/terminal/progress.ts";
import { writePlan } from "../plans/index.ts";

/** Writes the takeovers of an import. They change no value and the next import plans the rest again, so they are not saved. */
export async function takeOver(
  connected: Connected,
  out: Output,
  takeovers: Plan,
  label: WriteLabel,
): Promise<void> {
  if (takeovers.length === 0) return;
  const { client, timeoutMs } = connected;
  const journal = new Journal(takeovers);
  await withProgress(out, "taking over", (progress) => {
    progress.total = takeovers.length;
    return writePlan(new ClientStore(client, client.leases), journal, {
      ...label,
      retryMs: timeoutMs,
      stop: new AbortController().signal,
      onProgress: (count) => progress.advance(count),
    });
  });
  const keys = countText(journal.counts().overwrite, "key");
  if (!out.isJson) out.notice(`Took over ${keys} that already had the directory's value.`);
}
