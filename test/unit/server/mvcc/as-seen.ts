/** Returns a response as a client sees it, without the records' internal fields `sub` and `tombstone`. */
export function asSeen<T>(response: T): T {
  if (Array.isArray(response)) return response.map(asSeen) as T;
  if (typeof response !== "object" || response === null) return response;
  const fields = Object.entries(response).filter(([name]) => name !== "sub" && name !== "tombstone");
  return Object.fromEntries(fields.map(([name, value]) => [name, asSeen(value)])) as T;
}
