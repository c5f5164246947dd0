/** Recognizes the files that Windows PowerShell writes with ">", so that an error names their encoding. */

import { UsageError } from "../errors.ts";

/**
 * Checks the first bytes of a text input. `name` identifies the input in the error.
 * @throws UsageError if they are a byte order mark of UTF-16.
 */
export function assertNotUtf16([first, second]: Uint8Array, name: string, remedy = "save it as UTF-8"): void {
  if ((first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff))
    throw new UsageError(
      `${name} is UTF-16 text instead of UTF-8`,
      `${remedy}; ">" in Windows PowerShell writes UTF-16`,
    );
}
