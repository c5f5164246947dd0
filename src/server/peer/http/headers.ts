/**
 * Paths and HTTP headers of the peer protocol, including the handshake that members exchange when they
 * connect.
 */

import type { IncomingHttpHeaders } from "node:http";
import { hexId } from "../../../lib/text/format.ts";

/** Value of the Upgrade header that turns an HTTP connection into a Raft message stream. */
export const STREAM_PROTOCOL = "metastore-raft";
export const paths = { stream: "/raft/stream", snapshot: "/raft/snapshot", rejoin: "/rejoin" } as const;
/**
 * Header that selects the channel of a peer stream: "bulk" for log entries, or "urgent" for all other
 * messages.
 */
export const CHANNEL_HEADER = "x-raft-stream";
export const CLUSTER_HEADER = "X-Etcd-Cluster-ID";
export const FROM_HEADER = "X-Server-From";
export const FINGERPRINT_HEADER = "X-Metastore-Cluster-Mark";
/** Header in the response to GET /members that gives the sender's `Standing`. */
export const STANDING_HEADER = "x-metastore-standing";
/** Header that gives an approximate lower bound of a snapshot's size, in bytes. */
export const SNAPSHOT_BYTES_HEADER = "x-raft-snapshot-bytes";

const PEER_URLS_BYTES_MAX = 1_024;

/**
 * The identity information that each end of a peer connection sends in HTTP headers. A missing or invalid
 * header is decoded as 0, "", false or an empty list.
 */
export interface Handshake {
  readonly clusterId: bigint;
  readonly from: bigint;
  readonly to: bigint;
  readonly serverVersion: string;
  /** The newest cluster version that the sender supports. */
  readonly versionKnown: number;
  /** The sender's --initial-advertise-peer-urls. */
  readonly peerUrls: readonly string[];
  /**
   * A value that identifies the sender's cluster. It distinguishes two clusters that have the same cluster id,
   * for example because both were restored from one backup.
   */
  readonly fingerprint: string;
  readonly timelineId: string;
  /** True if the sender is from before the header for `timelineId`. */
  readonly lacksTimelineHeader?: true;
  /**
   * True if the sender knows that the receiver has run as a member of the cluster before. Always false in a
   * response that rejects the connection.
   */
  readonly hasReceiverStarted: boolean;
  readonly lastIndex: number;
  readonly hasLeaderContact: boolean;
  /** Random id of the sender's process, which changes at every restart. */
  readonly process: string;
  /**
   * Lets the receiver detect a second process that uses its member id. Every process picks a random id at
   * startup. If the sender already has a live connection to the receiver's member, it can report the id of
   * the process at the other end here. Otherwise this is empty.
   */
  readonly connectedProcess: string;
}

export function encodeHandshake(handshake: Handshake): Record<string, string> {
  return {
    [CLUSTER_HEADER]: hexId(handshake.clusterId),
    [FROM_HEADER]: hexId(handshake.from),
    "X-Raft-To": hexId(handshake.to),
    "X-Server-Version": handshake.serverVersion,
    "X-Metastore-Version-Known": String(handshake.versionKnown),
    ...peerUrlsHeader(handshake.peerUrls),
    [FINGERPRINT_HEADER]: handshake.fingerprint,
    "X-Metastore-Timeline": handshake.timelineId,
    "X-Metastore-Has-Started": String(handshake.hasReceiverStarted),
    "X-Metastore-Last-Index": String(handshake.lastIndex),
    "X-Metastore-Is-Led": String(handshake.hasLeaderContact),
    "X-Metastore-Process": handshake.process,
    "X-Metastore-Connected-Process": handshake.connectedProcess,
  };
}

/** Returns the header with the sender's peer URLs, which `decodeHandshake` reads. */
export function peerUrlsHeader(peerUrls: readonly string[]): Record<string, string> {
  // URLs come from flags and may contain characters that are not allowed in a header.
  const urls = peerUrls.filter((url) => /^[\x21-\x7e]+$/.test(url)).join(",");
  return { "X-Peer-URLs": urls.length <= PEER_URLS_BYTES_MAX ? urls : "" };
}

export function decodeHandshake(headers: IncomingHttpHeaders): Handshake {
  const text = (name: string, pattern = /^[\x21-\x7e]*$/): string => {
    const value = String(headers[name.toLowerCase()] ?? "");
    return value.length <= PEER_URLS_BYTES_MAX && pattern.test(value) ? value : "";
  };
  const id = (name: string): bigint => BigInt(`0x0${text(name, /^[0-9a-f]{1,16}$/)}`);
  return {
    clusterId: id(CLUSTER_HEADER),
    from: id(FROM_HEADER),
    to: id("X-Raft-To"),
    serverVersion: text("X-Server-Version"),
    versionKnown: readCount(headers, "x-metastore-version-known"),
    peerUrls: text("X-Peer-URLs").split(",").filter(Boolean),
    fingerprint: text(FINGERPRINT_HEADER),
    timelineId: text("X-Metastore-Timeline"),
    ...(headers["x-metastore-timeline"] === undefined && { lacksTimelineHeader: true }),
    hasReceiverStarted: text("X-Metastore-Has-Started") === "true",
    lastIndex: readCount(headers, "x-metastore-last-index"),
    hasLeaderContact: text("X-Metastore-Is-Led") === "true",
    process: text("X-Metastore-Process"),
    connectedProcess: text("X-Metastore-Connected-Process"),
  };
}

/** Returns the value of a numeric header, or 0 if it is missing or invalid. */
export function readCount(headers: IncomingHttpHeaders, name: string): number {
  const text = String(headers[name] ?? "");
  return /^\d{1,15}$/.test(text) ? Number(text) : 0;
}
