// Takes the PNG screenshots in docs/images from a real three-member cluster. It needs a build, Chromium, and tmux, which
// gives the terminal programs a screen. Run it on an idle host, because the pictures show latencies.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { connect, prefix } from "metastore-kv";
import { launchChromium } from "../test/e2e/browser/chromium.ts";

const PORT = 25_379;
/** Time under load before the charts are captured. */
const LOAD_MS = 60_000;
/** The eight ANSI colours, followed by bright black. */
const PALETTE = [
  "#0d1117",
  "#ff7b72",
  "#3fb950",
  "#d29922",
  "#58a6ff",
  "#bc8cff",
  "#39c5cf",
  "#e6edf3",
  "#8b949e",
];

const root = fileURLToPath(new URL("..", import.meta.url));
const endpoints = [`127.0.0.1:${PORT}`];
const browser = await launchChromium();
const save = (target, name) => target.screenshot({ path: join(root, `docs/images/${name}.png`) });
const tmux = (...args) =>
  execFileSync("tmux", ["-u", "-f", "/dev/null", "-L", `metastore-${process.pid}`, ...args], {
    env: { PATH: process.env.PATH, TMPDIR: process.env.TMPDIR, LANG: "C.UTF-8", METASTORE_PASSWORD: "demo" },
    cwd: root,
    encoding: "utf8",
  });

/** Runs `metastore` in a new tmux session. */
function openTerminal(name, rows, args) {
  tmux("new-session", "-d", "-s", name, "-x", "110", "-y", String(rows), `exec bin/run.js ${args}`);
}

/** Waits until a session shows `text`, and then presses `keys`. */
async function whenShown(name, text, ...keys) {
  const screen = () => tmux("capture-pane", "-p", "-t", name);
  for (let attempt = 0; !screen().includes(text); attempt++) {
    if (attempt === 120) throw new Error(`${name} does not show "${text}":\n${screen()}`);
    await sleep(500);
  }
  if (keys.length > 0) tmux("send-keys", "-t", name, ...keys);
}

/** Converts a screen with SGR escape sequences to HTML. */
function toHtml(screen) {
  let style = {};
  const spans = `0m${screen}`.split("\x1b[").map((part) => {
    const [, codes, text] = /^([\d;]*)m(.*)$/s.exec(part);
    for (const code of codes.split(";").map(Number)) {
      if (code === 0) style = {};
      else if (code === 1) style.isBold = true;
      else if (code === 7) style.isInverse = true;
      else if (code === 2) style.isDim = true;
      else if (code === 90) style.color = PALETTE[8];
      else if (code >= 30 && code <= 39) style.color = PALETTE[code - 30];
    }
    const { isDim, color = PALETTE[isDim ? 8 : 7], isBold, isInverse } = style;
    const css = isInverse ? `color:${PALETTE[0]};background:${color}` : `color:${color}`;
    const escaped = text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
    return `<span style="${css};font-weight:${isBold ? 700 : 400}">${escaped}</span>`;
  });
  return `<body style="background:${PALETTE[0]}"><pre style="float:left;padding:16px;font:15px/19px 'DejaVu Sans Mono',monospace">${spans.join("")}</pre>`;
}

async function saveTerminal(name) {
  const html = toHtml(tmux("capture-pane", "-p", "-e", "-N", "-t", name));
  const page = await browser.newPage({ deviceScaleFactor: 2 });
  await page.setContent(html);
  await save(page.locator("pre"), name);
}

/** Captures the dashboard and the console's cluster view under a light load. */
async function captureCluster(page, client) {
  await page.goto(`http://${endpoints[0]}/ui/cluster`);
  for (let round = 0, endMs = Date.now() + LOAD_MS; Date.now() < endMs; round++) {
    const keys = Array.from(
      { length: 10 + (round % 37) / 4 },
      (_, index) => `sessions/${(round * 20 + index) % 1_284}`,
    );
    await Promise.all([
      sleep(200),
      ...keys.flatMap((key) => [client.put(key, "active"), client.get(key), client.get(key)]),
    ]);
  }
  await Promise.all([saveTerminal("dashboard"), save(page, "console-cluster")]);
}

/** Enables authentication, and lets two users write the history that the other pictures show. */
async function writeHistory(auth, [alice, bob]) {
  await auth.roleAdd("root");
  for (const name of ["root", "alice", "bob"]) {
    await auth.userAdd(name, "demo");
    await auth.userGrantRole(name, "root");
  }
  await auth.enable();
  const settings = (version, replicas) =>
    JSON.stringify(
      {
        image: `registry.example.com/checkout:${version}`,
        replicas,
        timeoutMs: 2_500,
        database: { host: "db1.internal", pool: 20 },
      },
      null,
      2,
    );
  const others = ["config/billing", "config/search/url", "config/shipping/eu", "config/shipping/us"];
  for (const key of [...others, "flags/dark-mode", "flags/new-cart", "flags/reviews"]) {
    await bob.kv.put(key, "true", { note: "first release" });
  }
  await bob.kv.put("config/checkout", settings("2.13.0", 3), { note: "first release" });
  await bob.kv.put("config/checkout", settings("2.14.0", 3), { note: "fix the rounding of taxes" });
  await alice.kv.put("config/checkout", settings("2.15.1", 6), { note: "scale up for the sale" });
  await alice.kv.delete(prefix("flags/"), { note: "remove unused flags" });
  await bob.kv.put("flags/maintenance", "false", { note: "hotfix" });
}

async function captureHistory(page) {
  await page.goto(`http://${endpoints[0]}/ui/keys?key=config/checkout&tab=history`);
  await page.getByLabel("User name").fill("bob");
  await page.getByLabel("Password").fill("demo");
  await page.keyboard.press("Enter");
  await page.getByText("2.14.0").waitFor();
  await page.getByText("Live", { exact: true }).waitFor();
  await save(page, "console-keys");

  await page.goto(`http://${endpoints[0]}/ui/changes?prefix=flags/`);
  await page
    .getByRole("article")
    .filter({ hasText: "alice" })
    .getByRole("button", { name: "Show diffs" })
    .click();
  await page.getByText("true", { exact: true }).first().waitFor();
  await save(page, "console-changes");

  openTerminal("key-browser", 18, `browse config/ --endpoints ${endpoints} --user bob`);
  await whenShown("key-browser", "checkout", "Down");
  await whenShown("key-browser", "2.15.1", "[");
  await whenShown("key-browser", "2.14.0");
  await whenShown("key-browser", "HEALTHY");
  await saveTerminal("key-browser");
}

/** Captures the plan for a deploy, one of whose keys has had a hotfix since. */
async function captureUndo(page, [alice, bob]) {
  const names = ["billing", "cart", "checkout", "mail", "search", "shipping", "stock"];
  for (const name of names) await bob.kv.put(`timeouts/${name}`, "3000");
  for (const name of [...names, "reviews"])
    await alice.kv.put(`timeouts/${name}`, "3", { note: "release 2.16" });
  await bob.kv.put("timeouts/checkout", "5000", { note: "hotfix" });
  await page.goto(`http://${endpoints[0]}/ui/changes?author=alice`);
  await page.getByRole("button", { name: "Undo…" }).first().click();
  await page.getByRole("dialog").getByRole("switch").click();
  await page.getByLabel("Include timeouts/mail").uncheck();
  await save(page, "console-undo");
}

const clients = [undefined, "alice", "bob"].map((name) =>
  connect({ endpoints, user: name && { name, password: "demo" } }),
);
try {
  openTerminal("dashboard", 20, `playground --port ${PORT} --tui`);
  await whenShown("dashboard", "HEALTHY");
  const page = await browser.newPage({ viewport: { width: 1_280, height: 792 }, reducedMotion: "reduce" });
  await captureCluster(page, clients[0]);
  await writeHistory(clients[0].auth, clients.slice(1));
  await page.setViewportSize({ width: 1_280, height: 680 });
  await captureHistory(page);
  await page.setViewportSize({ width: 1_280, height: 792 });
  await captureUndo(page, clients.slice(1));
} finally {
  await Promise.all([browser, ...clients].map((each) => each.close()));
  tmux("kill-server");
}
