/** The types that the attacks, the attacker processes and `run.ts` share. */

import type { CertifiedKey } from "../../../src/tls/index.ts";

/** One listening port of a member. */
export interface Port {
  readonly name: string;
  readonly number: number;
  /** Set for a TLS port. It has the certificate with which an attacker gets past the handshake, if one is needed. */
  readonly tls?: Partial<CertifiedKey>;
}

/** What an attack is aimed at. */
export interface Target {
  readonly port: Port;
  /** A port that accepts plain text. If the attacked port uses TLS, this is a relay to it. */
  readonly plainPort: number;
  /** The token of a user without roles, or undefined for an anonymous attacker. */
  readonly token: string | undefined;
  /** The peer ports of all members. */
  readonly peerPorts: readonly Port[];
  readonly seed: number;
  /** Fires when the attack's time is up. All its sockets are then destroyed. */
  readonly signal: AbortSignal;
}

export interface Attack {
  readonly name: string;
  /** Runs one round. It is repeated until the time is up. Its errors are ignored, because only the members are judged. */
  run(target: Target): Promise<unknown>;
}

/** The message with which `run.ts` instructs an attacker process. */
export interface Orders {
  readonly steps: readonly { readonly attack: string; readonly ports: readonly Port[] }[];
  readonly stepMs: number;
  readonly token: string | undefined;
  readonly peerPorts: readonly Port[];
  readonly seed: number;
}

/** The message that an attacker process sends after each step. */
export interface StepReport {
  readonly attack: string;
  readonly connections: number;
  readonly sentBytes: number;
}
