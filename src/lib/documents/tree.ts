/**
 * The values in a JSON or YAML file. A tree differs from the result of `JSON.parse` in that it keeps the text of numbers,
 * repeated names and line numbers.
 */

import { DocumentError } from "./document-error.ts";

export type Tree =
  | { readonly kind: "string"; readonly text: string }
  /** A number, a boolean or null, in JSON's syntax. */
  | { readonly kind: "literal"; readonly text: string }
  | { readonly kind: "list"; readonly items: readonly Tree[] }
  | { readonly kind: "mapping"; readonly fields: readonly Field[] };

export interface Field {
  readonly name: string;
  readonly value: Tree;
  readonly line: number;
}

/**
 * Converts a tree to objects and arrays. `toNumber` converts the text of each number.
 * @throws DocumentError if a mapping repeats a name, because one of the values would be lost.
 */
export function plainValue(tree: Tree, toNumber: (text: string) => unknown): unknown {
  switch (tree.kind) {
    case "string":
      return tree.text;
    case "literal":
      return /^[a-z]/.test(tree.text) ? JSON.parse(tree.text) : toNumber(tree.text);
    case "list":
      return tree.items.map((item) => plainValue(item, toNumber));
    case "mapping": {
      const object: Record<string, unknown> = {};
      for (const { name, value, line } of tree.fields) {
        if (Object.hasOwn(object, name))
          throw new DocumentError(
            line,
            `the field ${JSON.stringify(name)} appears twice`,
            "remove one of them",
          );
        // An assignment to "__proto__" would replace the prototype.
        if (name === "__proto__") Object.defineProperty(object, name, { enumerable: true, writable: true });
        object[name] = plainValue(value, toNumber);
      }
      return object;
    }
  }
}
