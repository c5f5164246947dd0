/** Resolves at the first signal to stop. A second one ends the process at once, by the signal's default. */
export function stopRequested(): Promise<undefined> {
  return new Promise((resolve) => {
    process.once("SIGTERM", () => resolve(undefined));
    process.once("SIGINT", () => resolve(undefined));
  });
}
