/** Decides from the Go driver's result whether a robustness run passed. */

export const validators = ["linearizable", "watch", "serializable"] as const;
export type Validator = (typeof validators)[number];

/** The content of result.json. A validator has etcd's status ("Success", "Failure", "Timeout", ...), or "" if it did not run. */
export type Result = Readonly<Record<Validator, string>> & {
  readonly operations: number;
  readonly historicalReads: number;
  readonly watchEvents: number;
  readonly snapshotTransfer: boolean;
};

/** How a run of the Go driver ended. `result` is undefined if it ended before validation. */
export interface Outcome {
  readonly exitCode: number | null;
  readonly result: Result | undefined;
}

/** Returns whether the driver succeeded and every validator ran to its end without finding a violation. */
export function hasPassed({ exitCode, result }: Outcome): boolean {
  return exitCode === 0 && validators.every((name) => result?.[name] === "Success");
}

/** Returns whether the validator found a violation. A timeout, or a failure for another reason, does not count. */
export function isCaughtBy(validator: Validator, { result }: Outcome): boolean {
  return result?.[validator] === "Failure";
}

export function describeOutcome({ result }: Outcome): string {
  if (result === undefined) return "ended before validation";
  const words: Record<string, string> = { Success: "ok", Failure: "VIOLATED", "": "not-run" };
  return [
    `operations=${result.operations} historical=${result.historicalReads} events=${result.watchEvents}`,
    ...validators.map((name) => `${name}=${words[result[name]] ?? "TIMED-OUT"}`),
    ...(result.snapshotTransfer ? ["(snapshot transfer)"] : []),
  ].join(" ");
}
