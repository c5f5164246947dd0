/**
 * A minimal HTTP/2 client that sends gRPC puts with a user's token, one at a time. It takes a fraction of the CPU time
 * of Node's client, so that one process can keep a server busy. It does not decode responses, so the caller must
 * check that the keys were written.
 */

import { once } from "node:events";
import { connect, type Socket } from "node:net";

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER_BYTES = 9;
const frameType = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const;
const flag = { endStream: 1, ack: 1, endHeaders: 4 } as const;
/** The indexed HPACK fields ":method: POST" and ":scheme: http", and the index of the newest dynamic entry. */
const STATIC_FIELDS = "\x83\x86";
const DYNAMIC_INDEX = 62;

const uint32 = (value: number): string =>
  String.fromCharCode(value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255);

function frame(type: number, flags: number, stream: number, payload: string): string {
  return uint32(payload.length * 256 + type) + String.fromCharCode(flags) + uint32(stream) + payload;
}

/** Prefixes a text of at most 254 bytes with its length, as HPACK does. Below 127 bytes, protobuf does the same. */
function withLength(text: string): string {
  const { length } = text;
  return (length < 127 ? String.fromCharCode(length) : String.fromCharCode(127, length - 127)) + text;
}

export class PutConnection {
  readonly #socket: Socket;
  /** The header blocks of the first request, which fills the server's dynamic table, and of the later ones. */
  readonly #headers: readonly [string, string];
  #stream = -1;
  #unread: Buffer = Buffer.alloc(0);
  #pending: { resolve(): void; reject(error: Error): void } | undefined;

  private constructor(socket: Socket, token: string) {
    this.#socket = socket;
    const fields = Object.entries({
      ":path": "/etcdserverpb.KV/Put",
      ":authority": "localhost",
      "content-type": "application/grpc",
      te: "trailers",
      token,
    });
    const literals = fields.map(([name, value]) => `\x40${withLength(name)}${withLength(value)}`);
    const indexes = fields.map((_, i) => String.fromCharCode(0x80 + DYNAMIC_INDEX + fields.length - 1 - i));
    this.#headers = [STATIC_FIELDS + literals.join(""), STATIC_FIELDS + indexes.join("")];
    socket.on("data", (bytes: Buffer) => this.#read(bytes));
    socket.on("error", (error) => this.#pending?.reject(error));
    socket.on("close", () => this.#pending?.reject(new Error("the server closed the connection")));
    const window = frame(frameType.windowUpdate, 0, 0, uint32(2 ** 30));
    socket.write(PREFACE + frame(frameType.settings, 0, 0, "") + window, "latin1");
  }

  static async open(port: number, token: string): Promise<PutConnection> {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true });
    await once(socket, "connect");
    return new PutConnection(socket, token);
  }

  /** Sends a put and waits for the end of its response. The key and the value are ASCII, and shorter than 127 bytes. */
  put(key: string, value: string): Promise<void> {
    this.#stream += 2;
    const stream = this.#stream;
    const message = `\x0a${withLength(key)}\x12${withLength(value)}`;
    this.#socket.write(
      frame(frameType.headers, flag.endHeaders, stream, this.#headers[stream === 1 ? 0 : 1]) +
        frame(frameType.data, flag.endStream, stream, `\0${uint32(message.length)}${message}`),
      "latin1",
    );
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject };
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #read(received: Buffer): void {
    const bytes = this.#unread.length === 0 ? received : Buffer.concat([this.#unread, received]);
    let at = 0;
    while (at + FRAME_HEADER_BYTES <= bytes.length) {
      const end = at + FRAME_HEADER_BYTES + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      const [type, flags] = [bytes[at + 3]!, bytes[at + 4]!];
      if (type === frameType.headers && flags & flag.endStream) this.#pending?.resolve();
      else if (type === frameType.reset) this.#pending?.reject(new Error("the server reset the stream"));
      else if ((type === frameType.settings || type === frameType.ping) && !(flags & flag.ack)) {
        const payload = type === frameType.ping ? bytes.toString("latin1", at + FRAME_HEADER_BYTES, end) : "";
        this.#socket.write(frame(type, flag.ack, 0, payload), "latin1");
      }
      at = end;
    }
    this.#unread = bytes.subarray(at);
  }
}
