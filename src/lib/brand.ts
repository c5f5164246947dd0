/**
 * Makes `instanceof` work across copies of a class. A process has several copies of this package if it mixes `import`
 * and `require`, or if a bundler such as that of Next.js includes the package in each of its outputs.
 */

/**
 * Makes `instanceof type` true for the instances of every class that has been branded with the same name, and of their
 * subclasses. A subclass without a brand of its own keeps the usual behaviour of `instanceof`.
 *
 * Call it after the class. In a static block, it would make esbuild rename the class, which shows in logged errors.
 *
 * A branded object may come from another copy, so code must not read its `#private` fields from outside its methods.
 *
 * @param name - The name of the class, as a literal because minifiers rename classes. Other releases rely on it.
 */
export function brand(type: abstract new (...args: never) => object, name: string): void {
  const mark = Symbol.for(`metastore-kv.${name}`);
  Object.defineProperty(type.prototype, mark, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === "object" && value !== null && mark in value;
    },
  });
}
