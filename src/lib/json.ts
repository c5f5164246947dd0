/** Parses JSON that may contain secrets, such as stored values. */

/**
 * Parses JSON like `JSON.parse`, whose error messages can quote the input.
 *
 * @throws SyntaxError if the text is not valid JSON. The message does not quote the text.
 */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // V8 puts every excerpt of the input in double quotes.
    throw (error as Error).message.includes('"') ? new SyntaxError("Unexpected token in JSON") : error;
  }
}
