/** Describes what the scenario needs from a Kubernetes cluster, whichever provider runs it. */
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Holds the cluster's files from `up` until `down`. A second cluster needs another TMPDIR. */
export const stateFolder = join(tmpdir(), "metastore-kubernetes");
export const kubeconfigPath = join(stateFolder, "kubeconfig");

/** Five nodes let the chart's default anti-affinity place five members. */
export const WORKER_COUNT = 5;

/** The network of the control plane's node, from which pods and Services can be reached. */
export interface ControlNetwork {
  /** The id of a process in that network namespace. */
  readonly pid: number;
  /** The address at which pods reach a server in that namespace. */
  readonly address: string;
  readonly nameserver: string;
}

export interface Cluster {
  /** Returns what this host lacks to run the cluster, or false if it lacks nothing. */
  missingSupport(): string | false;
  /** Starts the cluster and writes `kubeconfigPath`. */
  up(): Promise<void>;
  /** Removes whatever `up` has created, even if `up` failed. */
  down(): Promise<void>;
  controlNetwork(): Promise<ControlNetwork>;
  /** Imports an archive of images on every worker. */
  loadImages(archivePath: string): Promise<void>;
  /** Makes sure that every worker can satisfy further volume claims. */
  provideVolumes(): Promise<void>;
  /** Stops a node and its pods immediately. Their connections are not closed. */
  powerOff(node: string): Promise<void>;
  /** Starts a node, unless it is running. */
  powerOn(node: string): Promise<void>;
  /** Returns the folder on this host that holds a folder for each volume of a node. */
  volumesFolder(node: string): Promise<string>;
}
