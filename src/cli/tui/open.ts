/** Opens the dashboard for a command. The dashboard's code is imported on first use. */

import { isatty, type ReadStream, type WriteStream } from "node:tty";
import type { MetaStoreError } from "../../client/index.ts";
import { EMPTY } from "../../lib/bytes.ts";
import { ClusterObserver } from "../../monitor/index.ts";
import { type Connected, currentCluster, ExitWith, exitCode } from "../framework/index.ts";
import type { BrowserOptions } from "./browser/key-browser.ts";
import type { DashboardExit, DashboardOptions } from "./screen/dashboard.ts";

/**
 * How long the dashboard waits for a member's response before it refreshes without that response, in
 * milliseconds. A shorter --timeout takes precedence.
 */
const liveSampleWaitMsMax = 600;
const liveTimeoutMsMax = 2_000;
/**
 * How long the dashboard shows a member whose requests time out as slow, before showing it as unreachable.
 * This allows for delays on the dashboard's own host.
 */
const liveGraceMs = 10_000;

/** The settings of a read-only key browser for all keys. */
export const wholeStore = { root: EMPTY, separator: "/", canWrite: false };

export interface ShowOptions {
  readonly intervalMs: number;
  readonly isColored: boolean;
  /** If set, the dashboard starts in a key browser with these settings. */
  readonly browse?: Pick<BrowserOptions, "root" | "separator" | "canWrite">;
}

/**
 * Runs the dashboard. Ink and React are slow to load, so they are imported only after the header is
 * on the screen.
 */
export async function openDashboard(options: DashboardOptions): Promise<DashboardExit> {
  // React's development build is slower and prints warnings over the dashboard.
  process.env["NODE_ENV"] ??= "production";
  const { runDashboard } = await import("./screen/dashboard.ts");
  return runDashboard(options);
}

export function canShowDashboard(): boolean {
  const isDumb = process.env["TERM"] === "dumb";
  // Accessing `process.stdin` would open it and make it non-blocking, which breaks other processes that read
  // it if a signal kills this one.
  return isatty(0) && process.stdout.isTTY === true && !isDumb;
}

/**
 * Shows the dashboard on this process's terminal until the user quits or a signal arrives. Rejects with
 * `ExitWith` on Ctrl-C, and with the error of a permanent failure to connect, such as a wrong password.
 */
export async function showDashboard(
  connected: Connected,
  { intervalMs, isColored, browse }: ShowOptions,
): Promise<void> {
  const { client, library, options } = connected;
  const timeoutMs = Math.min(connected.timeoutMs, liveTimeoutMsMax);
  const sampleWaitMs = Math.min(timeoutMs, liveSampleWaitMsMax);
  const observer = new ClusterObserver({
    library,
    connect: options,
    sampleWaitMs,
    timeoutMs,
    graceMs: liveGraceMs,
  });
  const isReadOnly = options.readOnly === true || browse?.canWrite === false;
  let fatalError: Error | undefined;
  void findFatalError(connected).then((error) => {
    fatalError = error;
  });
  try {
    const end = await openDashboard({
      stdin: process.stdin as ReadStream,
      stdout: process.stdout as WriteStream,
      stderr: process.stderr,
      isColored,
      cluster: currentCluster(),
      intervalMs,
      sample: async () => {
        const sample = await observer.sample();
        if (fatalError !== undefined) throw fatalError;
        return sample;
      },
      ...(isReadOnly ? {} : { moveLeader: (memberId: string) => observer.moveLeader(memberId) }),
      browser: { client, library, ...(browse ?? wholeStore) },
      startsInBrowser: browse !== undefined,
    });
    if (end.kind === "interrupt") throw new ExitWith(exitCode.interrupted);
    // Re-raise the signal so that the parent sees the process die from it. Windows cannot do that.
    if (end.kind === "signal" && process.platform !== "win32") process.kill(process.pid, end.signal);
  } finally {
    observer.close();
  }
}

/**
 * Sends a test request to the cluster, and returns the error if it is permanent, such as a wrong password or
 * certificate. Returns undefined if the request succeeds, or if the cluster is merely unreachable and may
 * come up later.
 */
async function findFatalError(connected: Connected): Promise<Error | undefined> {
  try {
    await connected.client.cluster.memberList({ serializable: true });
    return undefined;
  } catch (error) {
    const { withDiagnosis } = await import("../framework/errors/connection-diagnosis.ts");
    const explained = await withDiagnosis(error as Error, connected);
    const { code } = explained as MetaStoreError;
    return code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED" ? undefined : explained;
  }
}
