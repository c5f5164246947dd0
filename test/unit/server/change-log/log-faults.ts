/** Faults of the disk that affect only the change log. */

import type { Fs } from "../../../../src/lib/fs/fs.ts";
import { SimFsError } from "../../../simulation/environment/disk.ts";
import { DIRECTORY } from "./change-log-fixture.ts";

/** Injects faults into the operations on the change log's files, and leaves the member's other files alone. */
export class LogFaults {
  /** Called before each operation, which waits for the result. */
  before: (operation: string) => Promise<void> | void = () => {};

  readonly wrap = (fs: Fs): Fs =>
    interceptMethods(fs, async (name, [path], call) => {
      // The limits are settings, which the member reads before it opens the change log.
      if (!String(path).startsWith(DIRECTORY) || path === `${DIRECTORY}-limits`) return await call();
      await this.before(name);
      const result = await call();
      return name === "open" ? this.#wrapFile(result as object) : result;
    });

  #wrapFile(file: object): object {
    return interceptMethods(file, async (name, [, , done], call) => {
      try {
        await this.before(name);
      } catch (error) {
        if (name !== "write") throw error;
        return (done as (error: unknown) => void)(error);
      }
      return await call();
    });
  }

  fail(code: string, failing: string): void {
    this.before = (operation) => {
      if (operation === failing) throw new SimFsError(code, operation, DIRECTORY);
    };
  }

  heal(): void {
    this.before = () => {};
  }
}

export function interceptMethods<T extends object>(
  target: T,
  intercept: (name: string, args: unknown[], call: () => unknown) => Promise<unknown>,
): T {
  return new Proxy(target, {
    get(_, name) {
      const value = Reflect.get(target, name);
      if (typeof value !== "function") return value;
      return (...args: unknown[]) => intercept(String(name), args, () => value.apply(target, args));
    },
  });
}
