/** The dialog that undoes what the user has chosen. */

import { Button, Dialog } from "../components/index.ts";
import type { Subject } from "./subject.tsx";

interface UndoProps {
  readonly subject: Subject;
  readonly onUndo: (subject: Subject) => void;
  readonly onClose: () => void;
}

export function UndoDialog({ subject, onClose }: UndoProps) {
  return (
    <Dialog title="Undo changes" actions={<Button onClick={onClose}>Close</Button>} isWide onClose={onClose}>
      {subject.heading}
      <pre class="command">metastore undo {subject.id}</pre>
    </Dialog>
  );
}
