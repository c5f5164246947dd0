/** An entry in the dashboard's event list, such as a leader change or a lost member. */
export interface ClusterEvent {
  /** Time of the event, in milliseconds since the Unix epoch. */
  readonly wallMs: number;
  /** The member's name, or undefined if the event concerns the whole cluster. */
  readonly member: string | undefined;
  readonly text: string;
  readonly tone: Tone;
}

/**
 * The category of a piece of dashboard text, such as "good" or "warning". It determines the text's colour.
 */
export type Tone = "good" | "warning" | "bad" | "dim" | "accent" | "title";
