export function joinChunks(chunks: readonly { fileName: string; code: string }[], path: string): void;
