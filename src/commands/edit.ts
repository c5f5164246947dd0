/** Implements `metastore edit`, which changes a value in the user's editor. */

import { isUtf8 } from "node:buffer";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isatty } from "node:tty";
import { Flags } from "@oclif/core";
import { callReport } from "../cli/framework/errors/error-report.ts";
import { type ExitCode, exitSignals } from "../cli/framework/errors/exit-codes.ts";
import {
  CommandError,
  type Connected,
  ConnectedCommand,
  ExplainedError,
  exitCode,
  keyArg,
  noteFlag,
  noticePrefix,
  quotedKey,
  shellWord,
  toJsonField,
} from "../cli/framework/index.ts";
import { type Header, type KeyValue, type MetaStoreError, pointOf } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { commandText, type Word } from "../lib/text/command-text.ts";
import { decodeText, withoutLastLineEnding } from "../lib/text/decode-text.ts";
import { describeDiscontinuity } from "../plan/index.ts";

export default class Edit extends ConnectedCommand {
  static override summary = "Change a value in your editor.";
  static override description =
    `Opens the value in $VISUAL, $EDITOR or vi. The result is stored only if the key has not changed in the meantime; otherwise the exit code is 6. After any failure, the edited text stays in a private file that the error names.

The key keeps its lease, and a missing key is created. An emptied file cancels the edit. If the value did not end with a newline, the line endings that an editor adds after it are removed. A byte order mark and CRLF are kept only if the value had one of them.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/app.yaml",
    'VISUAL="code --wait" <%= config.bin %> <%= command.id %> config/app.yaml',
  ];
  static override args = { key: keyArg };
  static override flags = {
    "keep-newline": Flags.boolean({ description: "Store the file exactly as the editor saved it." }),
    message: noteFlag,
  };
  /** `metastore edit` handles signals itself, because it must not exit before the user's editor does. */
  static override readonly isService = true;

  protected override async execute(): Promise<void> {
    const parsed = await this.parse(Edit);
    const { args, flags } = parsed;
    const out = this.outputFor(flags);
    if (args.key.length === 0) throw new UsageError("the key is empty", "specify a key of at least one byte");
    const configured = process.env["VISUAL"] || process.env["EDITOR"];
    if (!configured && !(isatty(0) && out.isTerminal)) {
      throw new UsageError(
        "neither VISUAL nor EDITOR is set, and the default editor needs a terminal",
        "set EDITOR, or store the value with put",
      );
    }
    const editor = configured || (process.platform === "win32" ? "notepad" : "vi");
    const connected = await this.connectToWrite(flags);
    const revision = await editKey(connected, args.key, {
      editor,
      keepsNewline: flags["keep-newline"],
      onMissing: () => noticePrefix(connected, out, { name: "edit", key: args.key, parsed }),
    });
    if (out.isJson)
      return out.json({ ...toJsonField("key", args.key), changed: revision !== undefined, revision });
    if (revision === undefined) return out.notice("The value was not changed.");
    await out.line("OK");
    out.remark(`rev ${revision}`);
  }
}

export interface EditOptions {
  /** The shell command that starts the user's editor. `edit` appends the name of the file to open. */
  readonly editor: string;
  /**
   * Many editors add a final newline when they save. If the original value had none, `edit` removes it from
   * the saved text, unless this option is true.
   */
  readonly keepsNewline: boolean;
  /** Called before the editor opens, if the key does not exist. */
  onMissing?(): Promise<void>;
}

/**
 * Edits a key, and returns the revision of the write, or undefined if the text was not changed. If changed
 * text cannot be stored, the temporary file is kept, and the error names the file.
 */
export async function editKey(
  connected: Connected,
  key: Buffer,
  options: EditOptions,
): Promise<number | undefined> {
  const { header, kvs } = await connected.client.kv.range(key);
  const [current] = kvs;
  if (current === undefined) await options.onMissing?.();
  const original = current?.value ?? Buffer.alloc(0);
  if (!isUtf8(original) || original.includes(0)) {
    throw new UsageError(
      `the value of ${quotedKey(key)} is binary, and a text editor could corrupt it`,
      `${commandText("get", key, ["--raw"])} > FILE, change the file, and store it with put --file`,
    );
  }
  // Only the owner can enter this directory, which also protects the editor's swap and backup files.
  const folder = await mkdtemp(join(tmpdir(), "metastore-edit-"));
  // The file is named after the key, so that the editor can choose its syntax from the extension.
  const file = join(folder, /\w[\w.-]{0,99}$/.exec(key.toString("latin1"))?.[0] ?? "value");
  await writeFile(file, original, { mode: 0o600 });
  const signals = new EditSignals();
  try {
    const failure = await signals.runEditor(options.editor, file);
    const edited = options.keepsNewline ? await readFile(file) : await readEdited(file, original.toString());
    const isChanged = !edited.equals(original);
    if (failure !== undefined) {
      if (!isChanged) await rm(folder, { recursive: true, force: true });
      const message = `nothing was stored: ${failure}${isChanged ? `; ${keptText(file)}` : ""}`;
      const hint = isChanged ? storeCommand(key, file, current) : "set VISUAL or EDITOR to your editor";
      throw new CommandError("EDITOR", signals.exitCode ?? exitCode.runtime, message, hint);
    }
    if (isChanged && /^\r?\n?$/.test(edited.toString("latin1"))) {
      await rm(folder, { recursive: true, force: true });
      const hint = `to store an empty value, run: ${commandText("put", key, "")}`;
      throw new CommandError("CANCELLED", exitCode.runtime, "nothing was stored: the file is empty", hint);
    }
    const revision = isChanged
      ? await save(connected, { key, header, current, edited, file }, signals)
      : undefined;
    // A failure to clean up must not turn a successful write into an error.
    await rm(folder, { recursive: true, force: true }).catch(() => undefined);
    return revision;
  } finally {
    signals.close();
  }
}

/**
 * Reads the file that the user's editor saved. The byte order mark, CRLF and last line ending that an editor adds to a
 * value without them are removed from both the result and the file.
 */
async function readEdited(file: string, original: string): Promise<Buffer> {
  const saved = await readFile(file);
  const decoded = decodeText(
    saved,
    file,
    "nothing was stored; save it as UTF-8, and store it with put --file",
  );
  const text = /^\ufeff|\r\n/.test(original) && isUtf8(saved) ? saved.toString() : decoded;
  const edited = Buffer.from(
    withoutLastLineEnding(original) === original ? withoutLastLineEnding(text) : text,
  );
  if (!edited.equals(saved)) await writeFile(file, edited);
  return edited;
}

interface EditedKey {
  readonly key: Buffer;
  /** The cluster and the key as they were when the editor opened. */
  readonly header: Header;
  readonly current: KeyValue | undefined;
  readonly edited: Buffer;
  readonly file: string;
}

async function save({ client, library }: Connected, edit: EditedKey, signals: EditSignals): Promise<number> {
  const { key, current, edited, file } = edit;
  const { signal } = signals.stop;
  const commit = async () => {
    // The connection may have broken while the editor was open. This read reconnects, because it is safe to retry.
    const now = await client.kv.range(key, { signal });
    const change = describeDiscontinuity(pointOf(edit.header), pointOf(now.header));
    if (change !== undefined) {
      throw new CommandError(
        "CONDITION_FAILED",
        exitCode.conditionFailed,
        `nothing was stored: the cluster ${change}; ${keptText(file)}`,
        `compare your edited file with the key's current value, then run: ${storeCommand(key, file, now.kvs[0])}`,
      );
    }
    return client.txn(
      {
        if: [library.compare.revision(key).equals(current?.revision ?? 0)],
        then: [library.op.put(key, edited, { keepLease: current !== undefined })],
        else: [library.op.get(key)],
      },
      { signal },
    );
  };
  const { succeeded, header, responses } = await commit().catch((error: MetaStoreError | CommandError) => {
    if (error instanceof CommandError) throw error;
    throw new ExplainedError(error, {
      why: [callReport(error).why, keptText(file)].filter(Boolean).join("; "),
      hint: storeCommand(key, file, current),
      ...(signals.exitCode === undefined ? {} : { exitCode: signals.exitCode, message: "interrupted" }),
    });
  });
  if (succeeded) return header.revision;
  const latest = responses[0]?.type === "get" ? responses[0].kvs[0] : undefined;
  const change = latest === undefined ? "deleted" : `changed at revision ${latest.revision}`;
  const merge =
    latest === undefined
      ? "to create the key again from your edited file, run"
      : "merge the other client's change into your edited file, then run";
  throw new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `nothing was stored: key ${quotedKey(key)} was ${change} while you were editing; ${keptText(file)}`,
    `${merge}: ${storeCommand(key, file, latest)}`,
  );
}

function keptText(file: string): string {
  return `your text is in ${file}`;
}

/**
 * Returns a `metastore put` command line with which the user can store the edited file after `edit` has
 * failed. That put succeeds only if the key still has the revision of `expected`, or is absent if that is
 * undefined.
 */
function storeCommand(key: Buffer, file: string, expected: KeyValue | undefined): string {
  const condition: Word[] =
    expected === undefined ? [["--if-absent"]] : [["--if-rev", `${expected.revision}`], ["--ignore-lease"]];
  return commandText("put", key, ["--file", file], ...condition);
}

/**
 * Runs the user's editor for `edit` and handles process signals, so that an interrupted `edit` can still
 * report which temporary file holds their text.
 */
class EditSignals {
  readonly stop = new AbortController();
  /**
   * The exit code for the signal that interrupted `metastore edit`, such as 143 for SIGTERM. Undefined if
   * there was none.
   */
  exitCode: ExitCode | undefined;
  #editor: ChildProcess | undefined;

  constructor() {
    for (const [signal] of exitSignals) process.on(signal, this.#onSignal);
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    // The terminal sends Ctrl-C to the editor too, which decides what it means.
    if (signal === "SIGINT" && this.#editor !== undefined) return;
    this.exitCode = exitSignals.find(([name]) => name === signal)?.[1];
    this.#editor?.kill(signal);
    this.stop.abort();
  };

  /** Waits for the editor to exit. Returns a description of its failure, or undefined if it succeeded. */
  async runEditor(editor: string, file: string): Promise<string | undefined> {
    // With exec, signals reach the editor, and no shell remains that Ctrl-C would terminate.
    const command =
      process.platform === "win32" ? `${editor} "${file}"` : `exec ${editor} ${shellWord(file)}`;
    this.#editor = spawn(command, { shell: true, stdio: "inherit" });
    const [code, signal] = await once(this.#editor, "exit");
    this.#editor = undefined;
    if (this.exitCode !== undefined) return "the edit was interrupted";
    if (code === 0) return undefined;
    return `the editor (${editor}) ${code === null ? `was terminated by ${signal}` : `exited with code ${code}`}`;
  }

  close(): void {
    for (const [signal] of exitSignals) process.off(signal, this.#onSignal);
  }
}
