/** Records the changes of an etcd cluster in the files of a change log. See DESIGN.md. */

export { Recorder, WHOLE_RESPONSE_BYTES_MAX } from "./recorder.ts";
export { isRecording } from "./recording.ts";
export { stampAt } from "./runs.ts";
export { Streaks } from "./streaks.ts";
export { readHeader, Timeline } from "./timeline.ts";
export { DELAY_MS_MAX } from "./timeline-writer.ts";
