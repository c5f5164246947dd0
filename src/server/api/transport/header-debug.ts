/** The part of a request's head that may be shown: other fields hold tokens. */
export interface ShownHead {
  readonly method: string;
  readonly path: string;
  readonly scheme: string;
  readonly authority: string;
}

/** Whether somebody asks as Go programs are asked: GODEBUG=http2debug=2. */
export function isHeaderDebugOn(goDebug: string | undefined): boolean {
  return (goDebug ?? "").split(",").includes("http2debug=2");
}

/** What a call names itself by, in the lines of Go's HTTP/2, which people and etcd's tests look for. */
export function headerDebugText({ method, path, scheme, authority }: ShownHead): string {
  const fields = { ":method": method, ":scheme": scheme, ":path": path, ":authority": authority };
  return Object.entries(fields)
    .map(([name, value]) => `http2: decoded hpack field header field "${name}" = ${JSON.stringify(value)}\n`)
    .join("");
}
