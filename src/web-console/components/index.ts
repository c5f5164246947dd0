/** The components that all views share. Their styles are in styles/components.css. */

export { Badge, Button, Card, Field, Meter, PageHeader, Table, type Tone } from "./controls.tsx";
export { Dialog, useDiscardQuestion } from "./dialog.tsx";
export { Icon, type IconName } from "./icon.tsx";
export { QuorumAdvice } from "./quorum-advice.tsx";
export { EmptyState, ErrorNotice, ErrorState, LoadingState, Notice, sentence } from "./states.tsx";
