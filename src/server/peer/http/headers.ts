import type { IncomingHttpHeaders } from "node:http";

/** The protocol that a stream is upgraded to. */
export const STREAM_PROTOCOL = "metastore-raft";
export const paths = { stream: "/raft/stream", snapshot: "/raft/snapshot" } as const;
/** "urgent" or "bulk". */
export const CHANNEL_HEADER = "x-raft-stream";
export const CLUSTER_HEADER = "X-Etcd-Cluster-ID";
export const FROM_HEADER = "X-Server-From";
export const FINGERPRINT_HEADER = "X-Metastore-Cluster-Mark";
/** Approximate lower bound of a snapshot's size, in bytes. */
export const SNAPSHOT_BYTES_HEADER = "x-raft-snapshot-bytes";

const PEER_URLS_BYTES_MAX = 1_024;

/** What each end of a connection says about itself. A missing or invalid header reads as 0, "" or false. */
export interface Handshake {
  readonly clusterId: bigint;
  readonly from: bigint;
  readonly to: bigint;
  readonly serverVersion: string;
  /** The newest cluster version that the sender supports. */
  readonly versionKnown: number;
  /** The URLs that the sender's flags advertise. */
  readonly peerUrls: readonly string[];
  /** The sender's `IdentityInfo.clusterFingerprint`. */
  readonly fingerprint: string;
  /** The sender knows that the receiver has served before. */
  readonly hasReceiverStarted: boolean;
  readonly lastIndex: number;
  readonly hasLeaderContact: boolean;
  /** Random name of the sender's process. */
  readonly process: string;
  /** The process that the sender has a live connection to under the receiver's id. */
  readonly connectedProcess: string;
}

export function encodeHandshake(handshake: Handshake): Record<string, string> {
  // Flags may hold characters that a header cannot.
  const urls = handshake.peerUrls.filter((url) => /^[\x21-\x7e]+$/.test(url)).join(",");
  return {
    [CLUSTER_HEADER]: hexId(handshake.clusterId),
    [FROM_HEADER]: hexId(handshake.from),
    "X-Raft-To": hexId(handshake.to),
    "X-Server-Version": handshake.serverVersion,
    "X-Metastore-Version-Known": String(handshake.versionKnown),
    "X-Peer-URLs": urls.length <= PEER_URLS_BYTES_MAX ? urls : "",
    [FINGERPRINT_HEADER]: handshake.fingerprint,
    "X-Metastore-Has-Started": String(handshake.hasReceiverStarted),
    "X-Metastore-Last-Index": String(handshake.lastIndex),
    "X-Metastore-Is-Led": String(handshake.hasLeaderContact),
    "X-Metastore-Process": handshake.process,
    "X-Metastore-Connected-Process": handshake.connectedProcess,
  };
}

export function decodeHandshake(headers: IncomingHttpHeaders): Handshake {
  const text = (name: string, pattern = /^[\x21-\x7e]*$/): string => {
    const value = String(headers[name.toLowerCase()] ?? "");
    return value.length <= PEER_URLS_BYTES_MAX && pattern.test(value) ? value : "";
  };
  const id = (name: string): bigint => BigInt(`0x0${text(name, /^[0-9a-f]{1,16}$/)}`);
  return {
    ...{ clusterId: id(CLUSTER_HEADER), from: id(FROM_HEADER), to: id("X-Raft-To") },
    serverVersion: text("X-Server-Version"),
    versionKnown: readCount(headers, "x-metastore-version-known"),
    peerUrls: text("X-Peer-URLs").split(",").filter(Boolean),
    fingerprint: text(FINGERPRINT_HEADER),
    hasReceiverStarted: text("X-Metastore-Has-Started") === "true",
    lastIndex: readCount(headers, "x-metastore-last-index"),
    hasLeaderContact: text("X-Metastore-Is-Led") === "true",
    process: text("X-Metastore-Process"),
    connectedProcess: text("X-Metastore-Connected-Process"),
  };
}

export function hexId(id: bigint): string {
  return id.toString(16);
}

/** Returns the value of a numeric header, or 0 if it is missing or invalid. */
export function readCount(headers: IncomingHttpHeaders, name: string): number {
  const text = String(headers[name] ?? "");
  return /^\d{1,15}$/.test(text) ? Number(text) : 0;
}
