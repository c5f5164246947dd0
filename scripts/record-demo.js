// Records docs/images/demo.svg, the animation in the README. It runs each command against a real three-member cluster,
// and fails if one does. It needs a build, and `script` from util-linux, which gives the commands a terminal.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { stripVTControlCharacters } from "node:util";

const COLUMNS = 88;
const CELL_WIDTH_PX = 8.4;
const LINE_HEIGHT_PX = 18;
const MARGIN_PX = 16;
const TYPING_MS_PER_CHARACTER = 30;
const READING_MS_PER_LINE = 350;
const FINAL_PAUSE_MS = 8_000;

const root = fileURLToPath(new URL("..", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "metastore-demo-"));
symlinkSync(join(root, "bin/run.js"), join(folder, "metastore"));
const env = { PATH: `${folder}:${process.env.PATH}`, HOME: folder, TERM: "xterm", METASTORE_TIMEOUT: "30s" };

/** Runs a shell command on a terminal as `user`, and returns the lines that it leaves on the screen. */
function run(user, command) {
  const output = execFileSync("script", ["-qec", `stty cols ${COLUMNS} rows 50; ${command}`, "/dev/null"], {
    env: { ...env, METASTORE_USER: user, METASTORE_PASSWORD: "demo" },
    encoding: "utf8",
  });
  const lines = stripVTControlCharacters(output).trimEnd().split("\r\n");
  const expandTabs = (line) =>
    line.replace(/([^\t]*)\t/g, (_, cell) => cell + " ".repeat(8 - (cell.length % 8)));
  return lines.map((line) => expandTabs(line.split("\r").at(-1)).trimEnd()).filter(Boolean);
}

/** Prepares the cluster, runs the commands that are shown, and returns them with their output. */
function record(members) {
  const setup = [
    "auth enable --create-root",
    ...["alice", "bob"].flatMap((user) => [`user add ${user}:demo`, `user grant ${user} root`]),
    "put config/db/host db1.internal -m 'first release'",
    "put config/db/pool 20 -m 'first release'",
  ];
  for (const command of setup) run(command.startsWith("put") ? "bob" : "root", `metastore ${command}`);

  const steps = [];
  const show = (user, command, comment) => {
    const output = run(user, command);
    steps.push({ user, command, comment, output });
    return output.join("\n");
  };
  show("alice", 'metastore del config/ --prefix --yes -m "remove unused keys"', "a mistake");
  show("bob", "metastore put config/timeout 30s -m hotfix", "a later change");
  const log = show("bob", "metastore log config/ --deleted", "who did it?");
  const [, revision] = /revision (\d+) .* by alice/.exec(log);
  show("bob", `metastore revert ${revision} --yes`, "undo only the mistake");
  const leader = show("bob", "metastore leader show");
  const { pid } = members.find(({ name }) => leader.includes(`\n${name} `));
  show("bob", `kill -9 ${pid}`, "crash the leader");
  show("bob", "metastore get config/ --prefix", "nothing is lost");
  show("bob", "metastore leader show");
  return steps;
}

/** Draws the steps as a terminal. A viewer that does not animate shows the final screen. */
function toSvg(steps) {
  const escaped = (text) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  const rows = [];
  let nowMs = 0;
  for (const { user, command, comment, output } of steps) {
    const note = comment === undefined ? "" : `  # ${comment}`;
    const markup = `<tspan fill="#7ee787">${user}$ </tspan><tspan fill="#fff">${escaped(command)}</tspan><tspan fill="#e3b341">${note}</tspan>`;
    const typed = command.length + note.length;
    rows.push({ markup, startMs: nowMs, from: user.length + 2, typed });
    nowMs += typed * TYPING_MS_PER_CHARACTER + 400;
    for (const line of output) rows.push({ markup: escaped(line), startMs: nowMs, from: COLUMNS, typed: 0 });
    nowMs += (output.length + 2) * READING_MS_PER_LINE;
  }
  const totalMs = nowMs + FINAL_PAUSE_MS;
  const at = (ms) => `${((100 * ms) / totalMs).toFixed(2)}%`;
  const shift = (columns) => `transform:translateX(${Math.round(columns * CELL_WIDTH_PX)}px)`;
  const width = Math.round(COLUMNS * CELL_WIDTH_PX) + 2 * MARGIN_PX;
  const height = rows.length * LINE_HEIGHT_PX + 2 * MARGIN_PX;
  // Each row has a cover in the colour of the background, which slides to the right.
  const drawn = rows.map(({ markup, startMs, from, typed }, index) => {
    const y = MARGIN_PX + index * LINE_HEIGHT_PX;
    const endMs = startMs + 20 + typed * TYPING_MS_PER_CHARACTER;
    const frames = [
      `0%{${shift(0)}}`,
      `${at(startMs + 10)}{${shift(from)};animation-timing-function:steps(${typed || 1})}`,
      `${at(endMs)}{${shift(from + typed)}}`,
      `${at(endMs + 10)},100%{${shift(2 * COLUMNS)}}`,
    ];
    return `<style>@keyframes r${index}{${frames.join("")}}</style>
<text x="${MARGIN_PX}" y="${y + 13}" xml:space="preserve">${markup}</text>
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

const playground = spawn("metastore", ["playground", "--port", "12379", "-o", "jsonl"], {
  env,
  stdio: ["ignore", "pipe", "inherit"],
});
const exited = once(playground, "exit");
try {
  const { value } = await createInterface(playground.stdout)[Symbol.asyncIterator]().next();
  const { endpoints, members } = JSON.parse(value);
  env.METASTORE_ENDPOINTS = endpoints;
  writeFileSync(join(root, "docs/images/demo.svg"), toSvg(record(members)));
} finally {
  playground.kill();
  await exited;
  rmSync(folder, { recursive: true });
}
