/**
 * Stops a member at the place where Raft or the store throws. The exception may then travel up a connection's
 * stack, but catching it there no longer keeps the member running.
 */

const fatalErrors = new WeakSet<object>();

/** Returns true if `error` has already stopped a member. */
export function hasStoppedMember(error: unknown): boolean {
  return fatalErrors.has(error as object);
}

/**
 * Makes methods of `target` call `stop` if they throw or reject with an error that `isFatal` accepts. The caller
 * still gets the error.
 *
 * @param names - Default: all methods of the class.
 */
export function stopOnException<T extends object>(
  target: T,
  stop: (error: Error) => void,
  isFatal: (error: Error) => boolean,
  names: readonly (keyof T)[] = methodsOf(target),
): T {
  const check = (error: unknown): void => {
    if (!(error instanceof Error) || !isFatal(error)) return;
    fatalErrors.add(error);
    stop(error);
  };
  for (const name of names) {
    const method = target[name] as (...args: unknown[]) => unknown;
    target[name] = ((...args: unknown[]) => {
      try {
        const result = method.apply(target, args);
        if (result instanceof Promise) result.catch(check);
        return result;
      } catch (error) {
        check(error);
        throw error;
      }
    }) as T[keyof T];
  }
  return target;
}

function methodsOf<T extends object>(target: T): (keyof T)[] {
  return Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(target)))
    .filter(([name, { value }]) => name !== "constructor" && typeof value === "function")
    .map(([name]) => name as keyof T);
}
