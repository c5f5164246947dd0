/** systemd-notify itself waits five seconds for its message to be read. */
const TIMEOUT_MS = 10_000;

/**
 * Sends READY=1 where a service manager waits for it, and says what came of that. Node has no datagram sockets of the kind that
 * NOTIFY_SOCKET is, so systemd's own program sends it. With root's privileges that does so in the name of this process; else in its
 * own, which systemd passes over unless the unit has NotifyAccess=all. The sender is not told which it was.
 */
export async function tellSystemdReady(say: (text: string, level: "info" | "warn") => void): Promise<void> {
  if (!process.env["NOTIFY_SOCKET"]) return;
  const trouble = await notify().catch((error: Error) => error.message);
  if (trouble === undefined) {
    say(
      "sent READY=1 to systemd by systemd-notify: a unit that does not run as root hears it only with NotifyAccess=all",
      "info",
    );
    return;
  }
  say(
    `could not tell systemd READY=1 (${trouble}): a unit of Type=notify will time out; put systemd-notify on the PATH, or write Type=simple`,
    "warn",
  );
}

/** Answers what went wrong. */
async function notify(): Promise<string | undefined> {
  const { execFile } = await import("node:child_process");
  return await new Promise((resolve) => {
    execFile("systemd-notify", ["--ready"], { timeout: TIMEOUT_MS }, (error, _stdout, stderr) =>
      resolve(error === null ? undefined : stderr.trim() || error.message.trim()),
    );
  });
}
