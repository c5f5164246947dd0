/** Records the changes of an etcd cluster in the files of a change log. See DESIGN.md. */

export { Recorder, WHOLE_RESPONSE_BYTES_MAX } from "./recorder.ts";
export { stampAt } from "./runs.ts";
export { Streaks } from "./streaks.ts";
export { Timeline } from "./timeline.ts";
