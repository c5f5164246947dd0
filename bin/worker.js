/**
 * Runs a command line in a worker thread that has a larger heap than the main thread (see src/cli/framework/heap-limit.ts). Node
 * gives a worker neither signals nor the real standard streams, so this module provides both.
 */

const { createReadStream, writeSync } = require("node:fs");
const { constants } = require("node:os");
const { join } = require("node:path");
const { isatty, ReadStream, WriteStream } = require("node:tty");
const { parentPort, workerData } = require("node:worker_threads");
const { loadProgram } = require("./code-cache.js");

/** Delay before a write to a full pipe is retried. */
const RETRY_MS = 1;

/** Makes a stream write directly to its file descriptor. By default, it writes through the main thread and loses errors. */
function writeDirectly(stream, fd) {
  const write = (chunk, encoding, done) => {
    let rest = typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk;
    try {
      while (rest.length > 0) rest = rest.subarray(writeSync(fd, rest));
    } catch (error) {
      if (error.code === "EAGAIN") setTimeout(write, RETRY_MS, rest, encoding, done);
      else done(error);
      return;
    }
    done();
  };
  Object.assign(stream, { _write: write, _writev: null });
  if (!isatty(fd)) return;
  // Libraries ask a terminal for its size and its colours.
  const { columns, rows, getWindowSize, getColorDepth, hasColors } = new WriteStream(fd);
  Object.assign(stream, { isTTY: true, columns, rows, getWindowSize, getColorDepth, hasColors });
}

writeDirectly(process.stdout, 1);
writeDirectly(process.stderr, 2);

// Standard input is opened only on use, because that affects other processes that share it.
let stdin;
Object.defineProperty(process, "stdin", {
  configurable: true,
  get() {
    stdin ??= isatty(0) ? new ReadStream(0) : createReadStream("", { fd: 0, autoClose: false });
    return stdin;
  },
});

/** Notifies the main thread whether to forward a signal. A signal without a listener keeps its default action. */
function subscribe(signal, isHandled) {
  if (Object.hasOwn(constants.signals, signal)) parentPort.postMessage({ signal, isHandled });
}

process.on("removeListener", (event) => subscribe(event, process.listenerCount(event) > 0));
process.on("newListener", (event) => subscribe(event, true));
parentPort.on("message", (signal) => {
  // The last listener may have been removed while the signal was being forwarded.
  if (!process.emit(signal, signal)) process.kill(process.pid, signal);
});
parentPort.unref();

const root = join(__dirname, "..");
const words = process.argv.slice(2);
const kind = words[0] === "serve" ? "server-worker" : "command-worker";
const { runProgram } = loadProgram(join(root, "dist", "program.cjs"), kind);
runProgram(words, { root, isWorker: true, ...workerData }).then((code) => process.exit(code));
