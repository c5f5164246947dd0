/**
 * Runs a command line in a worker thread that has a larger heap than the main thread (see src/cli/framework/heap-limit.ts). Node
 * gives a worker neither signals nor the real standard streams, so this module provides both.
 */

const { createReadStream } = require("node:fs");
const { constants } = require("node:os");
const { join } = require("node:path");
const { isatty, ReadStream, WriteStream } = require("node:tty");
const { parentPort, workerData } = require("node:worker_threads");
const { loadProgram } = require("./load-program.js");

// The program itself redirects the streams that are not terminals.
for (const [stream, fd] of [
  [process.stdout, 1],
  [process.stderr, 2],
]) {
  if (!isatty(fd)) continue;
  const terminal = new WriteStream(fd).on("error", (error) => stream.emit("error", error));
  const write = (chunk, encoding, done) => {
    terminal.write(chunk, encoding);
    done();
  };
  // Libraries ask a terminal for its size and its colours.
  const { columns, rows, getWindowSize, getColorDepth, hasColors } = terminal;
  Object.assign(stream, { isTTY: true, columns, rows, getWindowSize, getColorDepth, hasColors });
  Object.assign(stream, { _write: write, _writev: null });
}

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
