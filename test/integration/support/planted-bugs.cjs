// A preload script that makes a server throw. The path of an HTTP/1.1 request, /throw/PLACE, selects where.
const { IncomingMessage, Server } = require("node:http");

function fail() {
  throw new TypeError("a planted bug");
}

// Node's HTTP parser calls this method before any event is emitted.
const { _addHeaderLines } = IncomingMessage.prototype;
IncomingMessage.prototype._addHeaderLines = function (...args) {
  if (this.url === "/throw/parser") fail();
  return _addHeaderLines.apply(this, args);
};

const places = {
  listener: fail,
  promise: () => Promise.resolve().then(fail),
  await: async () => {
    await new Promise((resolve) => setTimeout(resolve, 1));
    (async () => fail())();
  },
  "write-callback": (socket) => socket.write("HTTP/1.1 102 Processing\r\n\r\n", fail),
  "next-tick": (socket) => process.nextTick(fail, socket),
};

const { emit } = Server.prototype;
Server.prototype.emit = function (event, request, ...args) {
  const place = event === "request" ? places[request.url.replace("/throw/", "")] : undefined;
  if (place === undefined) return emit.call(this, event, request, ...args);
  place(request.socket);
  return true;
};

// These belong to no connection.
process.on("SIGUSR2", () => Promise.resolve().then(fail));
