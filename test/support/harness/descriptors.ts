/** Reads the file descriptors of other processes from /proc. Linux only. */

import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import type { Socket } from "node:net";

/** Returns the target of each open descriptor, such as a path or `socket:[INODE]`. */
export function descriptorsOf(pid: number): string[] {
  const folder = `/proc/${pid}/fd`;
  return unlessGone(() => readdirSync(folder)).flatMap((name) =>
    unlessGone(() => [readlinkSync(`${folder}/${name}`)]),
  );
}

/** Returns the other end of an IPv4 connection within this host, in the form of `descriptorsOf`. */
export function remoteEndOf({ remotePort = 0, localPort = 0 }: Socket): string {
  const hex = (port: number) => port.toString(16).toUpperCase().padStart(4, "0");
  const row = new RegExp(`:${hex(remotePort)} \\w+:${hex(localPort)}(?: +\\S+){6} +(\\d+)`);
  return `socket:[${row.exec(readFileSync("/proc/net/tcp", "utf8"))?.[1]}]`;
}

/** Returns the result of `read`, or an empty list if its file has disappeared meanwhile. */
export function unlessGone<T>(read: () => T[]): T[] {
  try {
    return read();
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) return [];
    throw error;
  }
}
