/**
 * Runs the terminal dashboard: polls the cluster, handles key presses and signals, and draws the screen with
 * the Ink library.
 */

import { EventEmitter } from "node:events";
import { constants } from "node:os";
import type { ReadStream, WriteStream } from "node:tty";
import type { ClusterSample } from "../../../monitor/index.ts";
import { failureText, updateModel } from "../../../monitor/index.ts";
import type { ClusterLabel } from "../../framework/index.ts";
import { type BrowserOptions, KeyBrowser } from "../browser/key-browser.ts";
import { clusterFooter } from "../panels/footer.ts";
import { headerLine } from "../panels/header.ts";
import { type FaultAction, type KeyPress, press, type ScreenEffect, settle } from "../screen-state.ts";
import { ScreenStore } from "../screen-store.ts";
import { Terminal } from "../terminal.ts";

export interface DashboardOptions {
  readonly stdin: ReadStream;
  readonly stdout: WriteStream;
  readonly stderr: NodeJS.WriteStream;
  readonly isColored: boolean;
  /** The name of the cluster in the header. */
  readonly cluster?: ClusterLabel | undefined;
  /**
   * Time between the starts of two polls of the cluster, in milliseconds. Polls can be less frequent while no
   * member responds.
   */
  readonly intervalMs: number;
  readonly sample: () => Promise<ClusterSample>;
  /**
   * Transfers leadership to the member with the given hexadecimal id. If absent, the dashboard does not offer
   * this action.
   */
  readonly moveLeader?: (memberId: string) => Promise<void>;
  /**
   * Kills, starts, pauses or resumes a member of the local test cluster that `metastore playground` starts.
   * Resolves with a description of the result.
   */
  readonly injectFault?: (action: FaultAction, memberName: string) => Promise<string>;
  /**
   * The settings of the dashboard's key browser, such as the client and the prefix to browse. If absent, the
   * dashboard has no key browser.
   */
  readonly browser?: BrowserOptions;
  /** Opens the key browser first, instead of the cluster screen. */
  readonly startsInBrowser?: boolean;
}

/**
 * The reason that the terminal dashboard closed: the user quit, the user pressed Ctrl-C, or the process
 * received a signal.
 */
export type DashboardExit =
  | { readonly kind: "quit" }
  | { readonly kind: "interrupt" }
  | { readonly kind: "signal"; readonly signal: NodeJS.Signals };

const clockIntervalMs = 1_000;
/**
 * Signals that terminate a process by default. The dashboard handles them so that it can restore the terminal
 * first; otherwise the Ink library would kill the process without an exit event. SIGINT is not listed,
 * because every command already handles it.
 */
const fatalSignals: readonly NodeJS.Signals[] = [
  ...(["SIGTERM", "SIGHUP", "SIGQUIT", "SIGABRT", "SIGALRM", "SIGUSR2"] as const),
  ...(["SIGXCPU", "SIGXFSZ", "SIGVTALRM", "SIGSYS", "SIGTRAP"] as const),
];

/** How long the footer shows the outcome of an action, unless a key press clears it earlier. */
const noticeMs = 8_000;
/**
 * Limit on the growing delay between polls while no member responds. A longer polling interval takes
 * precedence.
 */
const retryMsMax = 5_000;

/**
 * Shows the dashboard until the user quits or a signal arrives. The terminal is restored before this returns
 * or throws.
 */
export async function runDashboard(options: DashboardOptions): Promise<DashboardExit> {
  const screen = new Dashboard(options);
  try {
    return await screen.run();
  } finally {
    screen.close();
  }
}

class Dashboard {
  readonly #options: DashboardOptions;
  readonly #terminal: Terminal;
  readonly #store: ScreenStore;
  readonly #canvas: Canvas;
  readonly #browser: KeyBrowser | undefined;
  readonly #end = Promise.withResolvers<DashboardExit>();
  readonly #undo: (() => void)[] = [];
  #isOver = false;
  #wake: (() => void) | undefined;
  #stopClock: () => void = () => {};

  constructor(options: DashboardOptions) {
    this.#options = options;
    this.#terminal = new Terminal(options);
    this.#canvas = new Canvas(this.#terminal);
    this.#store = new ScreenStore({
      cluster: options.cluster,
      size: this.#terminal.size,
      now: nowOf(),
      abilities: {
        canMoveLeader: options.moveLeader !== undefined,
        canInjectFaults: options.injectFault !== undefined,
        canBrowse: options.browser !== undefined,
      },
    });
    this.#browser =
      options.browser &&
      new KeyBrowser(options.browser, {
        size: () => ({ columns: this.#terminal.size.columns, rows: this.#terminal.size.rows - 1 }),
        onChange: () => this.#drawBrowser(),
        onError: this.#end.reject,
      });
  }

  async run(): Promise<DashboardExit> {
    this.#listen();
    this.#terminal.enter();
    // Ink and React take half a second to load, or several seconds on a busy host. Show the header in the
    // meantime.
    const { size, now } = this.#store.get();
    this.#terminal.draw(
      headerLine(undefined, now, size.columns, this.#options.cluster)
        .map(({ text }) => text)
        .join(""),
    );
    if (this.#options.startsInBrowser) this.#runEffect({ kind: "browse" });
    const polling = this.#poll();
    // Avoid an unhandled rejection if polling fails while Ink is being imported. `Promise.race` reports the
    // error afterwards.
    polling.catch(() => undefined);
    const { renderApp } = await import("./render-app.tsx");
    const instance = renderApp(this.#store, (key) => this.#press(key), this.#options.stdin, this.#canvas);
    this.#undo.push(() => instance.unmount());
    return await Promise.race([
      this.#end.promise,
      polling,
      // Ink exits by itself only if a component throws.
      instance.waitUntilExit().then(() => this.#end.promise),
    ]);
  }

  close(): void {
    this.#isOver = true;
    this.#browser?.close();
    this.#wake?.();
    for (const undo of this.#undo.reverse()) undo();
    this.#terminal.leave();
  }

  #listen(): void {
    const { stdin, stdout } = this.#options;
    // Update the on-screen clock half a second out of phase with the samples, so that drawing a frame does
    // not inflate the measured response times.
    const tick = (delayMs: number): void => {
      const timer = setTimeout(() => {
        this.#store.set({ now: nowOf() });
        tick(clockIntervalMs);
      }, delayMs);
      this.#stopClock = () => clearTimeout(timer);
    };
    tick(clockIntervalMs / 2);
    this.#undo.push(() => this.#stopClock());
    this.#on(stdout, "resize", () => {
      this.#terminal.clear();
      this.#store.set({ size: this.#terminal.size, now: nowOf() });
      this.#drawBrowser();
    });
    for (const signal of fatalSignals.filter((name) => name in constants.signals)) {
      this.#on(process, signal, () => this.#end.resolve({ kind: "signal", signal }));
    }
    this.#on(process, "SIGTSTP", () => this.#stop());
    this.#on(process, "SIGCONT", () => {
      this.#terminal.enter();
      this.#terminal.repaint();
    });
    // If stdin closes, the terminal is gone.
    this.#on(stdin, "end", () => this.#end.resolve({ kind: "signal", signal: "SIGHUP" }));
    this.#on(stdin, "error", () => this.#end.resolve({ kind: "signal", signal: "SIGHUP" }));
  }

  #on(emitter: EventEmitter, event: string, listener: () => void): void {
    emitter.on(event, listener);
    this.#undo.push(() => emitter.off(event, listener));
  }

  #stop(): void {
    this.#terminal.leave();
    process.kill(process.pid, "SIGSTOP");
  }

  async #poll(): Promise<never> {
    let failures = 0;
    for (;;) {
      const startedMs = performance.now();
      const sample = await this.#options.sample();
      if (this.#isOver) return new Promise(() => {});
      const model = updateModel(this.#store.get().model, sample);
      failures = model.failure === undefined ? 0 : failures + 1;
      const pauseMs = failures <= 1 ? this.#options.intervalMs : retryMs(failures, this.#options.intervalMs);
      const nextSampleAtMs = Math.max(startedMs + pauseMs, performance.now());
      this.#store.set({ model, now: nowOf(), nextSampleAtMs });
      await this.#pause(nextSampleAtMs - performance.now());
    }
  }

  #pause(durationMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, Math.max(0, durationMs));
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  #press(key: KeyPress): void {
    if (this.#browser?.isOpen && !key.ctrl) {
      this.#pressInBrowser(this.#browser, key);
      return;
    }
    const view = this.#store.get();
    const outcome = press(view.state, key, view.model, view.abilities, clusterFooter(view).isVisible);
    this.#store.set({ state: outcome.state, now: nowOf() });
    if (outcome.effect !== undefined) this.#runEffect(outcome.effect);
  }

  #pressInBrowser(browser: KeyBrowser, key: KeyPress): void {
    const action = browser.press(key);
    if (action === "quit") this.#end.resolve({ kind: "quit" });
    if (action !== "showCluster") return;
    browser.close();
    this.#store.set({ browser: undefined });
  }

  #drawBrowser(): void {
    if (this.#browser?.isOpen) this.#store.set({ browser: this.#browser.frame().lines });
  }

  #runEffect(effect: ScreenEffect): void {
    switch (effect.kind) {
      case "quit":
        this.#end.resolve({ kind: effect.isInterrupt ? "interrupt" : "quit" });
        return;
      case "suspend":
        // Signal the whole process group, as the terminal would, so that wrappers such as npx stop too.
        if ("SIGTSTP" in constants.signals) process.kill(0, "SIGTSTP");
        return;
      case "repaint":
        this.#terminal.repaint();
        return;
      case "browse":
        this.#browser!.open();
        this.#drawBrowser();
        return;
      case "moveLeader":
        this.#report(this.#options.moveLeader!(effect.targetId).then(() => "leadership transferred"));
        return;
      case "injectFault":
        this.#report(this.#options.injectFault!(effect.action, effect.member));
    }
  }

  /** Shows the outcome of an action in the footer and polls the cluster immediately. */
  #report(action: Promise<string>): void {
    void action
      .catch((error: unknown) => {
        if (!(error instanceof Error)) throw error;
        return `failed: ${failureText(error)}`;
      })
      .then((notice) => {
        this.#store.set({ state: settle(this.#store.get().state, notice) });
        this.#wake?.();
        this.#clearNoticeLater(notice);
      }, this.#end.reject);
  }

  #clearNoticeLater(notice: string): void {
    const timer = setTimeout(() => {
      const { state } = this.#store.get();
      if (state.notice === notice) this.#store.set({ state: { ...state, notice: undefined } });
    }, noticeMs);
    this.#undo.push(() => clearTimeout(timer));
  }
}

/**
 * A substitute for stdout that receives the output of the Ink rendering library. Each write contains the
 * whole screen.
 */
class Canvas extends EventEmitter {
  /**
   * Always false, so that the Ink rendering library does not treat this stream as a terminal and write its
   * own control sequences to it.
   */
  readonly isTTY = false;
  readonly #terminal: Terminal;

  constructor(terminal: Terminal) {
    super();
    this.#terminal = terminal;
  }

  get columns(): number {
    return this.#terminal.size.columns;
  }

  get rows(): number {
    return this.#terminal.size.rows;
  }

  write(frame: string): boolean {
    this.#terminal.draw(frame);
    return true;
  }
}

function retryMs(failures: number, intervalMs: number): number {
  return Math.max(intervalMs, Math.min(retryMsMax, intervalMs * failures));
}

function nowOf(): { readonly atMs: number; readonly wallMs: number } {
  return { atMs: performance.now(), wallMs: Date.now() };
}
