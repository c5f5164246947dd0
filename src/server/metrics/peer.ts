/** Registers the metrics of peer traffic: bytes, failures, round-trip times and snapshot transfers. */

import type { Clock } from "../../lib/clock.ts";
import {
  type CounterCell,
  exponentialBuckets,
  type HistogramCell,
  type MetricsRegistry,
} from "../../lib/metrics/registry.ts";
import type { PeerObserver } from "../peer/index.ts";

/** All metric values for one peer, grouped so that sending or receiving a message needs only one lookup. */
interface PeerCells {
  readonly id: string;
  readonly sentBytes: CounterCell;
  readonly receivedBytes: CounterCell;
  readonly sendFailures: CounterCell;
  readonly receiveFailures: CounterCell;
  readonly disconnections: CounterCell;
  readonly roundTrip: HistogramCell;
  readonly snapshots: Readonly<Record<"send" | "receive", SnapshotCells>>;
  isKnown: boolean;
  isActive: boolean;
  /** The Raft term and the time (`Clock.nowMs`) of the latest heartbeat for the peer. */
  heartbeatTerm: number;
  heartbeatAtMs: number;
}

interface HeartbeatTiming {
  readonly clock: Pick<Clock, "nowMs">;
  /** The heartbeat interval (`--heartbeat-interval`). */
  readonly heartbeatMs: number;
}

interface SnapshotCells {
  readonly successes: CounterCell;
  readonly failures: CounterCell;
  readonly seconds: HistogramCell;
  inFlight: number;
}

/**
 * Registers the peer metrics and returns the observer that updates them. A peer's series start at 0 when the
 * peer becomes known. Call once per registry.
 */
export function registerPeerMetrics(
  registry: MetricsRegistry,
  memberId: bigint,
  timing: HeartbeatTiming,
): PeerObserver {
  const local = memberId.toString(16);
  const peers = new Map<bigint, PeerCells>();
  const cellsFor = registerCells(registry, local);
  registerGauges(registry, local, peers);
  const heartbeatFailures = registry.counter({
    name: "etcd_server_heartbeat_send_failures_total",
    help: "Number of heartbeats that this member sent as leader more than two heartbeat intervals after the previous one, usually because it was overloaded.",
  });
  return new PeerCounts(peers, cellsFor, heartbeatFailures.cell(), timing);
}

/**
 * Registers the counters and histograms for peer traffic. Returns a function that creates the time series for
 * one peer, given the peer's id in hexadecimal.
 */
function registerCells(registry: MetricsRegistry, local: string): (id: string) => PeerCells {
  const counter = (name: string, help: string, ...labelNames: string[]) =>
    registry.counter({ name, help, labelNames });
  const sentBytes = counter("etcd_network_peer_sent_bytes_total", "Bytes sent to each peer.", "To");
  const receivedBytes = counter(
    "etcd_network_peer_received_bytes_total",
    "Bytes received from each peer.",
    "From",
  );
  const sendFailures = counter(
    "etcd_network_peer_sent_failures_total",
    "Number of messages and snapshots that could not be sent to each peer.",
    "To",
  );
  const receiveFailures = counter(
    "etcd_network_peer_received_failures_total",
    "Number of times that each peer sent invalid data or that a snapshot from it could not be received.",
    "From",
  );
  const disconnections = counter(
    "etcd_network_disconnected_peers_total",
    "Number of times the connection to each peer was lost.",
    "Local",
    "Remote",
  );
  const roundTrips = registry.histogram({
    name: "etcd_network_peer_round_trip_time_seconds",
    help: "Round-trip time of pings to each peer, in seconds.",
    labelNames: ["To"],
    buckets: exponentialBuckets(0.0001, 2, 16),
  });
  const sentSnapshots = registerSnapshotCells(registry, "send", "To");
  const receivedSnapshots = registerSnapshotCells(registry, "receive", "From");
  return (id) => ({
    id,
    sentBytes: sentBytes.cell({ To: id }),
    receivedBytes: receivedBytes.cell({ From: id }),
    sendFailures: sendFailures.cell({ To: id }),
    receiveFailures: receiveFailures.cell({ From: id }),
    disconnections: disconnections.cell({ Local: local, Remote: id }),
    roundTrip: roundTrips.cell({ To: id }),
    snapshots: { send: sentSnapshots(id), receive: receivedSnapshots(id) },
    isKnown: false,
    isActive: false,
    heartbeatTerm: -1,
    heartbeatAtMs: 0,
  });
}

function registerSnapshotCells(
  registry: MetricsRegistry,
  direction: "send" | "receive",
  label: "To" | "From",
): (id: string) => SnapshotCells {
  const name = `etcd_network_snapshot_${direction}`;
  const labelNames = [label];
  const successes = registry.counter({
    name: `${name}_success`,
    help: `Number of snapshots ${direction === "send" ? "sent to" : "received from"} each peer successfully.`,
    labelNames,
  });
  const failures = registry.counter({
    name: `${name}_failures`,
    help: `Number of failed snapshot transfers ${direction === "send" ? "to" : "from"} each peer.`,
    labelNames,
  });
  const seconds = registry.histogram({
    name: `${name}_total_duration_seconds`,
    help: `Time to ${direction} a snapshot successfully, in seconds.`,
    labelNames,
    buckets: exponentialBuckets(0.1, 2, 10),
  });
  return (id) => {
    const labels = { [label]: id };
    return {
      successes: successes.cell(labels),
      failures: failures.cell(labels),
      seconds: seconds.cell(labels),
      inFlight: 0,
    };
  };
}

/** Registers the gauges for the current state of each peer, which are computed at scrape time. */
function registerGauges(
  registry: MetricsRegistry,
  local: string,
  peers: ReadonlyMap<bigint, PeerCells>,
): void {
  const gauge = (
    name: string,
    help: string,
    labels: (id: string) => Record<string, string>,
    value: (cells: PeerCells) => number,
  ): void =>
    registry.pulledGauge({ name, help, labelNames: Object.keys(labels("")) }, () =>
      Array.from(peers.values(), (cells) => ({ labels: labels(cells.id), value: value(cells) })),
    );
  const between = (id: string) => ({ Local: local, Remote: id });
  registry.pulledGauge(
    {
      name: "etcd_network_known_peers",
      help: "1 for each member of the cluster, including this one, and 0 for a former peer.",
      labelNames: ["Local", "Remote"],
    },
    () =>
      [{ id: local, isKnown: true }, ...peers.values()].map(({ id, isKnown }) => ({
        labels: between(id),
        value: isKnown ? 1 : 0,
      })),
  );
  gauge(
    "etcd_network_active_peers",
    "1 if this member is connected to the peer, otherwise 0.",
    between,
    ({ isActive }) => (isActive ? 1 : 0),
  );
  gauge(
    "etcd_network_snapshot_send_inflights_total",
    "Number of snapshots currently being sent to each peer.",
    (id) => ({ To: id }),
    ({ snapshots }) => snapshots.send.inFlight,
  );
  gauge(
    "etcd_network_snapshot_receive_inflights_total",
    "Number of snapshots currently being received from each peer.",
    (id) => ({ From: id }),
    ({ snapshots }) => snapshots.receive.inFlight,
  );
}

class PeerCounts implements PeerObserver {
  readonly #peers: Map<bigint, PeerCells>;
  readonly #cellsFor: (id: string) => PeerCells;
  readonly #heartbeatFailures: CounterCell;
  readonly #timing: HeartbeatTiming;

  constructor(
    peers: Map<bigint, PeerCells>,
    cellsFor: (id: string) => PeerCells,
    heartbeatFailures: CounterCell,
    timing: HeartbeatTiming,
  ) {
    this.#timing = timing;
    this.#peers = peers;
    this.#cellsFor = cellsFor;
    this.#heartbeatFailures = heartbeatFailures;
  }

  known(ids: readonly bigint[]): void {
    for (const cells of this.#peers.values()) cells.isKnown = false;
    for (const id of ids) this.#of(id).isKnown = true;
  }

  connected(peer: bigint): void {
    this.#of(peer).isActive = true;
  }

  disconnected(peer: bigint): void {
    const cells = this.#of(peer);
    cells.isActive = false;
    cells.disconnections.value += 1;
  }

  sent(peer: bigint, bytes: number): void {
    this.#of(peer).sentBytes.value += bytes;
  }

  received(peer: bigint, bytes: number): void {
    this.#of(peer).receivedBytes.value += bytes;
  }

  sendFailed(peer: bigint): void {
    this.#of(peer).sendFailures.value += 1;
  }

  heartbeatSent(peer: bigint, term: number): void {
    const cells = this.#of(peer);
    const nowMs = this.#timing.clock.nowMs();
    if (term === cells.heartbeatTerm && nowMs - cells.heartbeatAtMs > 2 * this.#timing.heartbeatMs)
      this.#heartbeatFailures.value += 1;
    cells.heartbeatTerm = term;
    cells.heartbeatAtMs = nowMs;
  }

  receiveFailed(peer: bigint): void {
    this.#of(peer).receiveFailures.value += 1;
  }

  roundTrip(peer: bigint, durationMs: number): void {
    this.#of(peer).roundTrip.observe(durationMs / 1e3);
  }

  snapshotSendStarted(peer: bigint): void {
    this.#of(peer).snapshots.send.inFlight += 1;
  }

  snapshotSendEnded(peer: bigint, succeeded: boolean, durationMs: number): void {
    snapshotEnded(this.#of(peer).snapshots.send, succeeded, durationMs);
  }

  snapshotReceiveStarted(peer: bigint): void {
    this.#of(peer).snapshots.receive.inFlight += 1;
  }

  snapshotReceiveEnded(peer: bigint, succeeded: boolean, durationMs: number): void {
    snapshotEnded(this.#of(peer).snapshots.receive, succeeded, durationMs);
  }

  #of(peer: bigint): PeerCells {
    const existing = this.#peers.get(peer);
    if (existing !== undefined) return existing;
    const cells = this.#cellsFor(peer.toString(16));
    this.#peers.set(peer, cells);
    return cells;
  }
}

function snapshotEnded(cells: SnapshotCells, succeeded: boolean, durationMs: number): void {
  cells.inFlight -= 1;
  (succeeded ? cells.successes : cells.failures).value += 1;
  if (succeeded) cells.seconds.observe(durationMs / 1e3);
}
