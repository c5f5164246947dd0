/**
 * Entry point of `npm run bench -- [NAME] [OPTION...]`. Runs the named benchmark, or the comparison with etcd if the first argument
 * is not a name. README.md in this folder describes the benchmarks.
 */

const benchmarks = new Map([
  ["features", "./features/features.ts"],
  ["large", "./large-store.ts"],
  ["soak", "./soak.ts"],
  ["space", "./space.ts"],
  ["watchers", "./watcher-memory.ts"],
  ["authors", "./authors.ts"],
  ["change-log-reach", "./change-log-reach.ts"],
  ["undo", "./undo.ts"],
  ["record", "./record.ts"],
  ["profile", "./profiling/profile.ts"],
]);

const name = process.argv[2];
if (name === undefined || name.startsWith("-")) await import("./bench.ts");
else if (benchmarks.has(name)) {
  // Each benchmark parses the command line itself.
  process.argv.splice(2, 1);
  await import(benchmarks.get(name)!);
} else {
  console.error(
    `unknown benchmark "${name}"\nChoose one of ${[...benchmarks.keys()].join(", ")}, or omit the name to compare with etcd.`,
  );
  process.exitCode = 2;
}
