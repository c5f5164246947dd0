/** Preloaded into a member's process to cause the fault of its host that the variable HOST_FAULT names. */

const faults = {
  /** Delays the completion of every file write by 200 ms. */
  "slow-disk": () => {
    const fs = require("node:fs");
    for (const name of ["write", "writev"]) {
      const write = fs[name];
      fs[name] = (...args) =>
        write(...args.slice(0, -1), (...result) => setTimeout(args.at(-1), 200, ...result));
    }
  },
  /** Sets the clock one minute ahead. Node's Date header does not use `Date.now`, so it is set separately. */
  "fast-clock": () => {
    const { ServerResponse } = require("node:http");
    const { now } = Date;
    Date.now = () => now() + 60_000;
    const { writeHead } = ServerResponse.prototype;
    ServerResponse.prototype.writeHead = function (...args) {
      this.setHeader("date", new Date(Date.now()).toUTCString());
      return writeHead.apply(this, args);
    };
  },
  /** Keeps 86% of a heap of 512 MiB in use. */
  "full-heap": () => {
    globalThis.ballast = Array.from({ length: 440 }, () => new Array(2 ** 17).fill(0.5));
  },
};

if (require("node:worker_threads").isMainThread) faults[process.env.HOST_FAULT]();
