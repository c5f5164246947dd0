/** Names the other end of an accepted connection, for logs and for the author of a write. */

/** Returns the IP address of a socket's other end. A listener on a wildcard reports an IPv4 address as `::ffff:a.b.c.d`, which becomes `a.b.c.d`. */
export function remoteAddressOf(socket: { readonly remoteAddress?: string | undefined }): string | undefined {
  return socket.remoteAddress?.replace(/^::ffff:(?=\d+\.)/, "");
}
