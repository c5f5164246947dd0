/**
 * Converts a JSON log line to the format of --log-format=console: tab-separated time, level, caller and
 * message, followed by the other fields as JSON. A line that is not a JSON object is returned unchanged.
 */
export function consoleLine(line: string): string {
  const parsed = parseObject(line);
  if (parsed === undefined) return line;
  const { level, ts, caller, msg, ...rest } = parsed;
  const columns = [ts, level, caller, msg].map((column) => String(column ?? ""));
  if (Object.keys(rest).length > 0) columns.push(JSON.stringify(rest));
  return `${columns.map(escapeControlCharacters).join("\t")}\n`;
}

/**
 * Escapes control characters. Messages can contain keys and names chosen by clients, which must not be able
 * to control a terminal.
 */
function escapeControlCharacters(text: string): string {
  return text.replace(
    /\p{Cc}/gu,
    (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
}

function parseObject(line: string): Record<string, unknown> | undefined {
  try {
    const parsed: unknown = JSON.parse(line);
    return typeof parsed === "object" && parsed !== null && !Array.isArray(parsed)
      ? (parsed as Record<string, unknown>)
      : undefined;
  } catch {
    return undefined;
  }
}
