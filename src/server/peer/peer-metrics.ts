/**
 * The metrics that have a series for each peer. They are declared together because several classes update each of
 * them, and because they exist before the member has a peer.
 */

import { doublingBounds, type Labels, type Metrics, type Series } from "../../lib/metrics/metrics.ts";

/** The series of one peer, grouped so that sending or receiving a message needs only one lookup. */
export type PeerSeries = ReturnType<ReturnType<typeof declareFamilies>>;

export class PeerMetrics {
  /** The member's registry, for metrics that the classes of this module declare themselves. */
  readonly registry: Metrics;
  readonly #create: (peer: bigint) => PeerSeries;
  readonly #peers = new Map<bigint, PeerSeries & { heartbeatTerm: number; heartbeatAtMs: number }>();
  readonly #lateHeartbeats: Series;
  readonly #heartbeatMs: number;

  constructor(registry: Metrics, memberId: bigint, heartbeatMs: number) {
    this.registry = registry;
    this.#create = declareFamilies(registry, memberId.toString(16));
    this.#heartbeatMs = heartbeatMs;
    this.#lateHeartbeats = registry.counter(
      "etcd_server_heartbeat_send_failures_total",
      "Number of heartbeats that this member sent as leader more than two heartbeat intervals after the previous one, usually because it was overloaded.",
    );
  }

  /** Returns a peer's series, which start at 0 on the first call. */
  of(peer: bigint) {
    let series = this.#peers.get(peer);
    if (series === undefined) {
      series = { ...this.#create(peer), heartbeatTerm: -1, heartbeatAtMs: 0 };
      this.#peers.set(peer, series);
    }
    return series;
  }

  setKnown(peers: readonly bigint[]): void {
    for (const { known } of this.#peers.values()) known.value = 0;
    for (const peer of peers) this.of(peer).known.value = 1;
  }

  /** Records that the leader of `term` has issued a heartbeat for the peer, whether or not it can be sent. */
  heartbeatSent(peer: bigint, term: number, nowMs: number): void {
    const last = this.of(peer);
    if (term === last.heartbeatTerm && nowMs - last.heartbeatAtMs > 2 * this.#heartbeatMs)
      this.#lateHeartbeats.value++;
    last.heartbeatTerm = term;
    last.heartbeatAtMs = nowMs;
  }
}

/** Returns a function that creates the series of one peer. */
function declareFamilies(metrics: Metrics, local: string) {
  const known = metrics.gaugeFamily(
    "etcd_network_known_peers",
    "1 for each member of the cluster, including this one, and 0 for a former peer.",
    ["Local", "Remote"],
  );
  known({ Local: local, Remote: local }).value = 1;
  const active = metrics.gaugeFamily(
    "etcd_network_active_peers",
    "1 if this member is connected to the peer, otherwise 0.",
    ["Local", "Remote"],
  );
  const disconnections = metrics.counterFamily(
    "etcd_network_disconnected_peers_total",
    "Number of times the connection to each peer was lost.",
    ["Local", "Remote"],
  );
  const sentBytes = metrics.counterFamily("etcd_network_peer_sent_bytes_total", "Bytes sent to each peer.", [
    "To",
  ]);
  const receivedBytes = metrics.counterFamily(
    "etcd_network_peer_received_bytes_total",
    "Bytes received from each peer.",
    ["From"],
  );
  const sendFailures = metrics.counterFamily(
    "etcd_network_peer_sent_failures_total",
    "Number of messages and snapshots that could not be sent to each peer.",
    ["To"],
  );
  const receiveFailures = metrics.counterFamily(
    "etcd_network_peer_received_failures_total",
    "Number of times that each peer sent invalid data or that a snapshot from it could not be received.",
    ["From"],
  );
  const roundTripSeconds = metrics.histogramFamily(
    "etcd_network_peer_round_trip_time_seconds",
    "Round-trip time of pings to each peer, in seconds.",
    ["To"],
    doublingBounds(0.0001, 16),
  );
  const snapshotsSent = declareSnapshotFamilies(metrics, "send");
  const snapshotsReceived = declareSnapshotFamilies(metrics, "receive");
  return (peer: bigint) => {
    const id = peer.toString(16);
    return {
      known: known({ Local: local, Remote: id }),
      active: active({ Local: local, Remote: id }),
      disconnections: disconnections({ Local: local, Remote: id }),
      sentBytes: sentBytes({ To: id }),
      receivedBytes: receivedBytes({ From: id }),
      sendFailures: sendFailures({ To: id }),
      receiveFailures: receiveFailures({ From: id }),
      roundTripSeconds: roundTripSeconds({ To: id }),
      snapshotsSent: snapshotsSent({ To: id }),
      snapshotsReceived: snapshotsReceived({ From: id }),
    };
  };
}

function declareSnapshotFamilies(metrics: Metrics, verb: "send" | "receive") {
  const name = `etcd_network_snapshot_${verb}`;
  const [done, preposition, label] = verb === "send" ? ["sent", "to", "To"] : ["received", "from", "From"];
  const inFlight = metrics.gaugeFamily(
    `${name}_inflights_total`,
    `Number of snapshots currently being ${done} ${preposition} each peer.`,
    [label],
  );
  const successes = metrics.counterFamily(
    `${name}_success`,
    `Number of snapshots ${done} ${preposition} each peer successfully.`,
    [label],
  );
  const failures = metrics.counterFamily(
    `${name}_failures`,
    `Number of failed snapshot transfers ${preposition} each peer.`,
    [label],
  );
  const seconds = metrics.histogramFamily(
    `${name}_total_duration_seconds`,
    `Time to ${verb} a snapshot successfully, in seconds.`,
    [label],
    doublingBounds(0.1, 10),
  );
  return (labels: Labels) => ({
    inFlight: inFlight(labels),
    successes: successes(labels),
    failures: failures(labels),
    seconds: seconds(labels),
  });
}

export function countTransferEnd(
  transfers: PeerSeries["snapshotsSent"],
  succeeded: boolean,
  durationMs: number,
): void {
  transfers.inFlight.value--;
  (succeeded ? transfers.successes : transfers.failures).value++;
  if (succeeded) transfers.seconds.observe(durationMs / 1e3);
}
