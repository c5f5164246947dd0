/** Readiness notification for systemd units of Type=notify. */

/** Timeout for running systemd-notify, which itself waits up to five seconds for its message to be read. */
const TIMEOUT_MS = 10_000;

/**
 * Sends READY=1 to systemd if NOTIFY_SOCKET is set, and logs the outcome.
 *
 * Node has no Unix datagram sockets, so this runs systemd-notify. As root, that program sends the message
 * with this process's pid. Otherwise it uses its own pid, and systemd ignores the message unless the unit has
 * NotifyAccess=all. The sender cannot detect that.
 */
export async function notifySystemdReady(log: (text: string, level: "info" | "warn") => void): Promise<void> {
  if (!process.env["NOTIFY_SOCKET"]) return;
  const failure = await notify().catch((error: Error) => error.message);
  if (failure === undefined) {
    log(
      "sent READY=1 to systemd with systemd-notify; a unit that does not run as root needs NotifyAccess=all to receive it",
      "info",
    );
    return;
  }
  log(
    `could not send READY=1 to systemd (${failure}): a unit of Type=notify will time out; put systemd-notify on the PATH, or use Type=simple`,
    "warn",
  );
}

/** Runs systemd-notify. Returns its error message, or undefined on success. */
async function notify(): Promise<string | undefined> {
  const { execFile } = await import("node:child_process");
  return await new Promise((resolve) => {
    execFile("systemd-notify", ["--ready"], { timeout: TIMEOUT_MS }, (error, _stdout, stderr) =>
      resolve(error === null ? undefined : stderr.trim() || error.message.trim()),
    );
  });
}
