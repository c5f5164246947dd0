/** Resolves on the first SIGTERM or SIGINT. Repeating the signal then terminates the process immediately. */
export function stopRequested(): Promise<undefined> {
  return new Promise((resolve) => {
    process.once("SIGTERM", () => resolve(undefined));
    process.once("SIGINT", () => resolve(undefined));
  });
}
