/**
 * Patches how grpc-js opens sockets, to add a connect timeout and to give the client access to its sockets. The
 * patch affects only the gRPC channels that opt in through a channel option.
 */

import { connect, type NetConnectOpts, type Socket } from "node:net";
import type { ChannelOptions } from "@grpc/grpc-js";
import { Http2SubchannelConnector } from "@grpc/grpc-js/build/src/transport.js";
import type { ClientClock } from "../clock.ts";

/**
 * The private methods of grpc-js that open connections. The grpc-js version is pinned in package.json,
 * because private methods can change in any release.
 */
interface Connector {
  /** Resolves when the HTTP/2 session is established. */
  connect(address: NetConnectOpts, secureConnector: unknown, options: ChannelOptions): Promise<unknown>;
  tcpConnect(address: NetConnectOpts, options: ChannelOptions): Promise<Socket>;
}

/** Settings that apply whenever a gRPC channel of the client tries to connect to a server. */
export interface DialSettings {
  readonly clock: ClientClock;
  /**
   * The sockets of the gRPC channel. A socket is added when it starts connecting and removed when it closes.
   */
  readonly sockets: Set<Socket>;
  /** Maximum time to establish the TCP connection and the HTTP/2 session, in milliseconds. */
  readonly readyMsMax: number;
  /**
   * Called when a connection attempt has timed out. grpc-js then starts another attempt immediately, unless
   * the channel has been closed.
   */
  onTimeout(): void;
}

const dialSettingsOption = "metastore.dialling";
const connector = Http2SubchannelConnector.prototype as unknown as Connector;
const { connect: makeReady, tcpConnect } = connector;

/**
 * Adds a timeout to the connection attempts of grpc-js. Otherwise, if the network drops packets, an attempt
 * could hang indefinitely and block later calls.
 */
connector.connect = async function (address, secureConnector, options) {
  const settings: DialSettings | undefined = options[dialSettingsOption];
  if (settings === undefined) return makeReady.call(this, address, secureConnector, options);
  const timeout = new AbortController();
  const timer = settings.clock.after(settings.readyMsMax, () => timeout.abort(), { isUnref: true });
  try {
    return await makeReady.call(this, { ...address, signal: timeout.signal }, secureConnector, options);
  } catch (error) {
    if (!timeout.signal.aborted) throw error;
    settings.onTimeout();
    throw new Error(`no connection within ${settings.readyMsMax} ms`);
  } finally {
    timer.cancel();
  }
};

/**
 * Tracks sockets from their creation. grpc-js does not expose a socket that is still connecting, and does not
 * close it with its channel.
 */
connector.tcpConnect = function (address, options) {
  const settings: DialSettings | undefined = options[dialSettingsOption];
  return settings === undefined ? tcpConnect.call(this, address, options) : dial(address, settings.sockets);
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

/** Wraps the client's connection settings, such as the connect timeout, in a grpc-js channel option. */
export function toChannelOptions(settings: DialSettings): ChannelOptions {
  return { [dialSettingsOption]: settings };
}
