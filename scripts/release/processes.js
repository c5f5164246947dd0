// Runs npm and the installed `metastore` for the release check, on every platform.
import { execFile, execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { delimiter } from "node:path";
import { promisify } from "node:util";

/** Maximum time for which a process may run, in milliseconds. */
const timeoutMs = 600_000;

/** The environment without the user's settings for MetaStore, which could direct commands to a real cluster. */
const env = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^(METASTORE|ETCD|ETCDCTL)_/.test(name)),
);

/** Makes the processes read their contexts from `path` instead of the user's config file. */
export function setConfigFile(path) {
  env.METASTORE_CONFIG = path;
}

/** Makes the processes look for programs in `folder` first. */
export function prependToPath(folder) {
  // Windows spells the name "Path".
  const name = Object.keys(env).find((each) => each.toUpperCase() === "PATH");
  env[name] = `${folder}${delimiter}${env[name]}`;
}

/** Runs a command line in the platform's shell, and returns its stdout. On Windows, only a shell can start npm. */
export function shell(line, cwd) {
  return execSync(line, { cwd, env, encoding: "utf8", timeout: timeoutMs, stdio: "pipe" });
}

/** Runs Node with these arguments, and returns its stdout. The error of a failure has `code` and `stderr`. */
export async function node(args, cwd) {
  return (await promisify(execFile)(process.execPath, args, { cwd, env, timeout: timeoutMs })).stdout;
}

/** Returns a TCP port that is not in use. */
export async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

/**
 * Starts Node with these arguments, and calls `use` once the output matches `ready`. Afterwards, sends `signal`
 * to the process and waits for it to exit.
 */
export async function whileRunning({ args, cwd, ready, signal }, use) {
  const child = spawn(process.execPath, args, {
    cwd,
    env,
    timeout: timeoutMs,
    stdio: ["ignore", "pipe", "pipe"],
  });
  const closed = once(child, "close");
  let output = "";
  try {
    await new Promise((resolve, reject) => {
      for (const stream of [child.stdout, child.stderr]) {
        stream.on("data", (chunk) => {
          output += chunk;
          if (ready.test(output)) resolve();
        });
      }
      closed.then(
        () => reject(new Error(`${args.join(" ")} exited before it was ready:\n${output}`)),
        reject,
      );
    });
    await use(output);
  } finally {
    child.kill(signal);
    await closed;
  }
}
