/**
 * Preloaded into a process to report its live memory. Each thread has a heap of its own, and a server may run in a
 * worker. Each thread therefore listens on a socket in the working directory. For each connection, it collects its
 * garbage and responds with its usage.
 */

const { rmSync } = require("node:fs");
const { createServer } = require("node:net");
const { getHeapCodeStatistics, getHeapStatistics, setFlagsFromString } = require("node:v8");
const { runInNewContext } = require("node:vm");
const { threadId } = require("node:worker_threads");

const path = `heap-${process.pid}-${threadId}.sock`;
let collect;

// A server that replaces its process keeps its process id, and finds the socket of its first start.
rmSync(path, { force: true });
createServer((socket) => {
  if (collect === undefined) {
    setFlagsFromString("--expose-gc");
    collect = runInNewContext("gc");
    setFlagsFromString("--no-expose-gc");
  }
  // Buffers are freed in the background, and the second collection waits for that.
  collect();
  collect();
  const { used_heap_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics();
  const code = getHeapCodeStatistics();
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size;
  socket.end(JSON.stringify({ dataBytes: heapBytes - codeBytes, codeBytes, bufferBytes }));
})
  .listen(path)
  .unref();
