// Records docs/images/demo.svg, the animation in the README, and docs/images/cluster-status.svg.
// It runs each command against a real three-member cluster
// with authentication, and fails if one does. It needs a build, and `script` from util-linux, which gives
// the commands a terminal.
//
// The night is simulated. A preloaded module shifts the wall clock of the members and the commands, and the
// script compacts the history, as a deployed cluster does by itself. The output of the commands is not edited.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { stripVTControlCharacters } from "node:util";

const COLUMNS = 88;
const STATUS_COLUMNS = 110;
const CELL_WIDTH_PX = 8.4;
const LINE_HEIGHT_PX = 18;
const MARGIN_PX = 16;
const TYPING_MS_PER_CHARACTER = 30;
const READING_MS_PER_LINE = 350;
const FINAL_PAUSE_MS = 8_000;
const HOUR_MS = 3_600_000;

const root = fileURLToPath(new URL("..", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "metastore-demo-"));
symlinkSync(join(root, "bin/run.js"), join(folder, "metastore"));
const offsetPath = join(folder, "clock-offset");
writeFileSync(
  join(folder, "clock.cjs"),
  `const { readFileSync } = require("node:fs");
const realNow = Date.now;
Date.now = () => realNow() + Number(readFileSync(${JSON.stringify(offsetPath)}, "utf8"));
Date = new Proxy(Date, { construct: (real, args) => new real(...(args.length > 0 ? args : [Date.now()])) });`,
);
const env = {
  PATH: `${folder}:${process.env.PATH}`,
  HOME: folder,
  TERM: "xterm",
  TZ: "UTC",
  NODE_OPTIONS: `--require ${join(folder, "clock.cjs")}`,
  METASTORE_TIMEOUT: "30s",
};
const optionsOf = (user) => ({
  cwd: folder,
  env: { ...env, METASTORE_USER: user, METASTORE_PASSWORD: "demo" },
});

const yesterdayMs = new Date().setUTCHours(-24, 0, 0, 0);
let offsetMs;

/** Sets the clock of all processes to a time counted from the start of yesterday. The clock keeps running. */
function setClock(hours) {
  offsetMs = Math.round(yesterdayMs + hours * HOUR_MS - Date.now());
  writeFileSync(`${offsetPath}.new`, String(offsetMs));
  renameSync(`${offsetPath}.new`, offsetPath);
}

const services = [];

/** Starts a command that runs until the recording ends. */
function startService(args, options) {
  const child = spawn("metastore", args, options);
  services.unshift({ child, exited: once(child, "exit") });
  return child;
}

/** Runs a shell command on a terminal as `user`, and returns the lines that it leaves on the screen. */
function run(user, command, columns = COLUMNS) {
  const output = execFileSync("script", ["-qec", `stty cols ${columns} rows 50; ${command}`, "/dev/null"], {
    ...optionsOf(user),
    encoding: "utf8",
  });
  const lines = stripVTControlCharacters(output).trimEnd().split("\r\n");
  const expandTabs = (line) =>
    line.replace(/([^\t]*)\t/g, (_, cell) => cell + " ".repeat(8 - (cell.length % 8)));
  return lines.map((line) => expandTabs(line.split("\r").at(-1)).trimEnd()).filter(Boolean);
}

/** Prepares the cluster, runs the commands that are shown, and returns them with their output. */
function record() {
  run("root", "metastore auth enable --create-root");
  for (const user of ["alice", "bob", "carol"]) {
    run("root", `metastore user add ${user}:demo && metastore user grant ${user} root`);
  }
  run("bob", "metastore put config/db/host db1.internal && metastore put config/db/pool 20");

  const steps = [];
  const show = (user, command, heading) => {
    const time = new Date(Date.now() + offsetMs).toUTCString().replace(/,.* (\d\d:\d\d):.*/, " $1");
    const output = run(user, command);
    steps.push({ heading, prompt: `${time} ${user}$ `, command, output });
    return output.join("\n");
  };
  setClock(18.7);
  show(
    "alice",
    'metastore del config/ --prefix --yes -m "remove unused keys"',
    "One evening, Alice deletes too much.",
  );
  setClock(22.25);
  show("carol", "metastore put config/timeout 30s -m hotfix", "Other people keep writing.");
  setClock(23.5);
  run("root", "metastore compact now --yes");
  setClock(24 + 9.1);
  const list = show(
    "bob",
    "metastore log config/ --deleted",
    "The next morning, after a compaction, Bob finds the mistake.",
  );
  const [id] = /^op\d\S*/m.exec(list) ?? assert.fail(list);
  show("bob", `metastore undo ${id} --yes`, "He undoes Alice's change, and keeps Carol's.");
  assert.match(show("bob", "metastore get config/ --prefix"), /db1\.internal.*20.*30s/s);
  return steps;
}

/** Draws the steps as a terminal. A viewer that does not animate shows the final screen. */
function toSvg(steps, { isAnimated, columns = COLUMNS }) {
  const escaped = (text) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  const rows = [];
  let nowMs = 0;
  const print = (markup) => rows.push({ markup, startMs: nowMs, from: columns, typed: 0 });
  for (const { heading, prompt, command, output } of steps) {
    if (heading !== undefined) {
      if (rows.length > 0) print("");
      print(`<tspan fill="#e3b341"># ${heading}</tspan>`);
      nowMs += heading.length * TYPING_MS_PER_CHARACTER;
    }
    const markup = `<tspan fill="#7ee787">${prompt}</tspan><tspan fill="#fff">${escaped(command)}</tspan>`;
    rows.push({ markup, startMs: nowMs, from: prompt.length, typed: command.length });
    nowMs += command.length * TYPING_MS_PER_CHARACTER + 400;
    // A terminal wraps long lines.
    for (const line of output.flatMap((each) => each.match(new RegExp(`.{1,${columns}}`, "g"))))
      print(escaped(line));
    nowMs += (output.length + 2) * READING_MS_PER_LINE;
  }
  const totalMs = nowMs + FINAL_PAUSE_MS;
  const at = (ms) => `${((100 * ms) / totalMs).toFixed(2)}%`;
  const shift = (cells) => `transform:translateX(${Math.round(cells * CELL_WIDTH_PX)}px)`;
  const width = Math.round(columns * CELL_WIDTH_PX) + 2 * MARGIN_PX;
  const height = rows.length * LINE_HEIGHT_PX + 2 * MARGIN_PX;
  // Each row has a cover in the colour of the background, which slides to the right.
  const drawn = rows.map(({ markup, startMs, from, typed }, index) => {
    const y = MARGIN_PX + index * LINE_HEIGHT_PX;
    const text = `<text x="${MARGIN_PX}" y="${y + 13}" xml:space="preserve">${markup}</text>`;
    if (!isAnimated) return text;
    const endMs = startMs + 20 + typed * TYPING_MS_PER_CHARACTER;
    const frames = [
      `0%{${shift(0)}}`,
      `${at(startMs + 10)}{${shift(from)};animation-timing-function:steps(${typed || 1})}`,
      `${at(endMs)}{${shift(from + typed)}}`,
      `${at(endMs + 10)},100%{${shift(2 * columns)}}`,
    ];
    return `<style>@keyframes r${index}{${frames.join("")}}</style>
${text}
<rect x="${MARGIN_PX}" y="${y}" width="${width}" height="${LINE_HEIGHT_PX}" transform="translate(${width})" style="animation-name:r${index}"/>`;
  });
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">
<!-- Generated by scripts/record-demo.js. Do not edit. -->
<style>
text{font:14px Menlo,"DejaVu Sans Mono","Liberation Mono","Courier New",monospace;fill:#b6c2cf;white-space:pre}
rect{fill:#0d1117;animation:${totalMs}ms step-end infinite}
@media (prefers-reduced-motion:reduce){rect{animation:none!important}}
</style>
<rect width="100%" height="100%"/>
${drawn.join("\n")}
</svg>
`;
}

try {
  setClock(18);
  const playground = startService(["playground", "--port", "25379", "-o", "jsonl"], {
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  const { value } = await createInterface(playground.stdout)[Symbol.asyncIterator]().next();
  env.METASTORE_ENDPOINTS = JSON.parse(value).endpoints;
  writeFileSync(join(root, "docs/images/demo.svg"), toSvg(record(), { isAnimated: true }));
  const command = "metastore cluster status --once";
  const status = { prompt: "$ ", command, output: run("root", command, STATUS_COLUMNS) };
  writeFileSync(
    join(root, "docs/images/cluster-status.svg"),
    toSvg([status], { isAnimated: false, columns: STATUS_COLUMNS }),
  );
} finally {
  for (const { child, exited } of services) {
    child.kill();
    await exited;
  }
  rmSync(folder, { recursive: true });
}
