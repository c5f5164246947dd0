/** Indents stored JSON values for the terminal's key browser and for the web console. */

/** Deeper levels of JSON are not indented further, which limits the size of the formatted text. */
const indentLevelsMax = 12;

/** Indents valid JSON. Unlike `JSON.stringify`, it keeps large numbers, duplicate names and escapes as they are. */
export function indentJson(json: string): string {
  let depth = 0;
  const newline = (): string => `\n${"  ".repeat(Math.min(depth, indentLevelsMax))}`;
  let isInString = false;
  return json.replace(/\\.|"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '"') isInString = !isInString;
    if (isInString || token === '"') return token;
    if (token === "{" || token === "[") depth++;
    else if (token === "}" || token === "]") {
      depth--;
      return newline() + token;
    } else if (token !== ",") return token === ":" ? ": " : token.replace(/\s/g, "");
    return token + newline();
  });
}
