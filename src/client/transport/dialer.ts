import { connect, type NetConnectOpts, type Socket } from "node:net";
import type { ChannelOptions } from "@grpc/grpc-js";
import { Http2SubchannelConnector } from "@grpc/grpc-js/build/src/transport.js";

/** The part of grpc-js that dials, which it keeps to itself; its version is fixed in package.json. */
interface Dialler {
  /** Until the server has greeted. */
  connect(address: NetConnectOpts, secureConnector: unknown, options: ChannelOptions): Promise<unknown>;
  tcpConnect(address: NetConnectOpts, options: ChannelOptions): Promise<Socket>;
}

/** How the sockets of one channel are dialled. */
export interface Dialling {
  /** Has them from when they dial until they are closed. */
  readonly sockets: Set<Socket>;
  /** How long a server may take to accept a connection and to greet. */
  readonly readyMsMax: number;
  /** One took longer. The channel dials again at once, unless it is closed. */
  onGivenUp(): void;
}

const diallingOption = "metastore.dialling";
const dialler = Http2SubchannelConnector.prototype as unknown as Dialler;
const { connect: makeReady, tcpConnect } = dialler;

/**
 * grpc-js would wait for ever, and with it all calls to come, where the network forgot a connection while it was made. Channels
 * that do not ask for it wait as before.
 */
dialler.connect = async function (address, secureConnector, options) {
  const dialling: Dialling | undefined = options[diallingOption];
  if (dialling === undefined) return makeReady.call(this, address, secureConnector, options);
  const giveUp = new AbortController();
  const timer = setTimeout(() => giveUp.abort(), dialling.readyMsMax).unref();
  try {
    return await makeReady.call(this, { ...address, signal: giveUp.signal }, secureConnector, options);
  } catch (error) {
    if (!giveUp.signal.aborted) throw error;
    dialling.onGivenUp();
    throw new Error(`no connection within ${dialling.readyMsMax} ms`);
  } finally {
    clearTimeout(timer);
  }
};

/** grpc-js gives a socket to nobody before it is connected, and does not end it with its channel. */
dialler.tcpConnect = function (address, options) {
  const dialling: Dialling | undefined = options[diallingOption];
  return dialling === undefined ? tcpConnect.call(this, address, options) : dial(address, dialling.sockets);
};

function dial(address: NetConnectOpts, sockets: Set<Socket>): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(address, () => resolve(socket));
    sockets.add(socket);
    socket.once("error", reject);
    socket.once("close", () => {
      sockets.delete(socket);
      reject(new Error("the socket was closed"));
    });
  });
}

/** The option of a channel whose sockets are dialled like that. */
export function dialled(dialling: Dialling): ChannelOptions {
  return { [diallingOption]: dialling };
}
