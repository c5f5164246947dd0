/** An entry in the dashboard's event list, such as a leader change or a lost member. */
export interface ClusterEvent {
  /** Time of the event, in milliseconds since the Unix epoch. */
  readonly wallMs: number;
  /** The member's name, or undefined if the event concerns the whole cluster. */
  readonly member: string | undefined;
  readonly text: string;
  readonly tone: Tone;
}

/** The meaning of a piece of text. The user interface maps each tone to a colour. */
export type Tone = "good" | "warning" | "bad" | "dim" | "accent" | "title";
