/** Samples of what the commands store. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import type { ArchiverOptions } from "../../../src/cli/archive/archiver-context.ts";
import {
  encodeEntries,
  encodeManifest,
  FORMAT_VERSION,
  type Manifest,
  newChainFolder,
  type ObjectName,
  sealObject,
} from "../../../src/cli/archive/format.ts";
import { type ChainState, SPOOL_FORMAT, Spool } from "../../../src/cli/archive/spool.ts";
import { CERTIFICATES_FORMAT, makeCertificates } from "../../../src/cli/certs/certificate-directory.ts";
import { readContexts, updateConfig } from "../../../src/cli/framework/contexts/config-file.ts";
import { CONFIG_FORMAT, type Context } from "../../../src/cli/framework/contexts/context.ts";
import { PLAN_FORMAT, PlanFile, type PlanPurpose } from "../../../src/cli/plans/plan-file.ts";
import { SpillFile } from "../../../src/cli/plans/spill-file.ts";
import { jsonObject } from "../../../src/cli/transfer/formats/json.ts";
import { TOKEN_FORMAT, toSourceToken } from "../../../src/cli/transfer/formats/source.ts";
import type { Header } from "../../../src/client/index.ts";
import type { ClusterPoint } from "../../../src/history/index.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { SystemClock } from "../../../src/lib/clock.ts";
import { NodeFs } from "../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { Journal, type JournalEntry, Plan } from "../../../src/plan/index.ts";
import type { ControllerManagerNeed, Step } from "../../../src/plan/plan.ts";
import { RECORDING_FORMAT } from "../../../src/recorder/directory-format.ts";
import { Recording } from "../../../src/recorder/recording.ts";
import { BACKUP_NAME_FORMAT, nextStem, sealedName } from "../../../src/server/backup/backup-name.ts";
import { filesIn } from "../../support/fixtures/release/fixtures.ts";
import { sampleTimeline } from "../server/state/command-samples.ts";
import { type Complete, type StoredFormat, TIME_MS, textsIn } from "./format.ts";

const plaintext = { kind: "plaintext" } as const;
const point = { index: 78, term: 5, revision: 9, timeMs: TIME_MS };

function chainFolder(): string {
  const timeline = { ...sampleTimeline, parentId: "fedcba9876543210", forkRevision: 6 };
  return newChainFolder(timeline, TIME_MS).replace(/[0-9a-f]{16}$/, "0".repeat(16));
}

async function archiveObjects(): Promise<unknown> {
  const entries = encodeEntries([{ ...point, type: 1, data: Buffer.from("data") }]);
  const manifest: Complete<Manifest> = { timelineSecret: "secret", spoolPath: "spool" };
  const range = { firstIndex: 77, lastIndex: 78, point };
  const objects: { [Kind in ObjectName["kind"]]: [ObjectName & { kind: Kind }, Uint8Array[]] } = {
    part: [{ kind: "part", number: 1 }, [Buffer.from("base")]],
    manifest: [{ kind: "manifest", parts: 1, point }, encodeManifest(manifest)],
    segment: [{ kind: "segment", ...range }, entries],
    bridge: [{ kind: "bridge", ...range }, entries],
    head: [{ kind: "head", ...range }, []],
  };
  return Array.fromAsync(Object.values(objects), async ([name, body]) => {
    const sealed = await sealObject({ folder: chainFolder(), name, previous: "digest" }, body, plaintext);
    return [sealed.key.replace(`-${sealed.bytes.length}b`, "-SIZE"), gunzipSync(sealed.bytes), sealed.digest];
  });
}

async function spoolFiles(spoolPath: string): Promise<unknown> {
  const options = { fs: new NodeFs(), spoolPath, destination: "s3://bucket", encryption: plaintext };
  const spool = new Spool(options as Partial<ArchiverOptions> as ArchiverOptions);
  const state: Complete<ChainState> = {
    position: { timelineId: sampleTimeline.id, index: 78, term: 5, entryHash: "hash" },
    point,
    previous: "digest",
    replayBytes: 1,
    timelineSecret: "secret",
  };
  const chain = await spool.create("chain", state);
  const key = "chain/segment-000000000077-78-20231114T221320.000Z-r9-i78-t5-4b.gz";
  await chain.append({ key, bytes: Buffer.from("data"), digest: "digest" }, state);
  await chain.markBaseStored(2);
  await spool.close();
  return textsIn(spoolPath);
}

function planFile(): string {
  const spill = new SpillFile();
  const base: Complete<ClusterPoint> = { clusterId: "c1", timelineId: sampleTimeline.id, revision: 9 };
  const plan = new Plan(spill, base);
  plan.controllerManager = {
    prefix: fromUtf8("/registry/"),
  } satisfies Complete<ControllerManagerNeed>;
  plan.addStep({
    key: fromUtf8("kü"),
    action: "overwrite",
    modRevision: 7,
    before: fromUtf8("before"),
    after: fromUtf8("after"),
    lease: "8",
    origin: 6,
    laterAuthors: ["ada"],
    keptAuthors: ["bob"],
    isWantedSelected: true,
    remark: "remark",
    isLoss: true,
  } satisfies Complete<Step>);
  const purpose: Complete<PlanPurpose> = {
    command: "undo",
    namespace: "app/",
    note: "a note",
    operation: "7-ak9tfxtbda",
    caveats: [{ effect: "note", lines: ["a warning"] }],
    overwriteCommand: "a command",
  };
  const journal = new Journal(plan);
  const file = PlanFile.create(journal, purpose, spill)!;
  journal.record({
    sent: { indexes: [0], since: 9 },
    outcomes: [[0, "overwrite"]],
    revision: 10,
    conditions: [[0, 7]],
  } satisfies Complete<JournalEntry>);
  const text = readFileSync(file.path, "utf8");
  file.remove();
  return text.replace(`"pid":${process.pid}`, '"pid":1').replace(/"time":"[-\d]+T[.:\d]+Z"/, '"time":""');
}

async function configFile(folder: string): Promise<string> {
  const path = join(folder, "config.yaml");
  const context: Complete<Context> = {
    endpoints: ["127.0.0.1:2379"],
    tls: { ca: "ca.pem", cert: "ada.pem", key: "ada.key", insecureSkipVerify: true },
    user: "ada",
    passwordCommand: "a command",
    archive: { url: "s3://bucket", identity: "identity.txt" },
    changes: "changes",
    namespace: "app/",
    readOnly: true,
    timeout: "5s",
    color: "red",
  };
  await updateConfig(path, (document) => {
    document.set("current", "prod");
    document.set("contexts", { prod: context });
  });
  // This rejects a field that has been renamed.
  readContexts(path);
  return readFileSync(path, "utf8");
}

async function certificateFiles(folder: string): Promise<unknown> {
  const owners = [
    { name: "n1", hosts: ["127.0.0.1"] },
    { name: "admin", hosts: [] },
  ];
  await makeCertificates(owners, { folder, days: 1, isOverwriting: false });
  const issued = readFileSync(join(folder, "ca.issued"), "utf8").replace(/^[0-9A-F]+ /gm, "SERIAL ");
  return [issued, filesIn(folder, (bytes) => /^-----BEGIN (.+)-----/.exec(`${bytes}`)?.[1] ?? "other")];
}

async function recorderFiles(path: string): Promise<unknown> {
  const clock = Object.assign(new SystemClock(), { wallMs: () => TIME_MS });
  const settings = { retentionMs: 5, sizeBytesMax: 6, excluded: [] };
  const recording = new Recording({ path, settings, fs: new NodeFs(), clock, log: silentLogger });
  await recording.open();
  await (await recording.begin({ clusterId: 0xc1n, revision: 7 } as Header)).start.sync();
  await recording.close();
  return textsIn(path);
}

function sourceTokens(): string[] {
  const source = { clusterId: 0xc1n, timelineId: sampleTimeline.id, revision: 9 };
  return [toSourceToken(source), toSourceToken(source, { key: fromUtf8("key"), modRevision: 8 })];
}

function tokensWithOmissions(): string[] {
  const filter = { prefix: fromUtf8("a/"), match: [fromUtf8("a/é*")], exclude: [fromUtf8("*/secret")] };
  const source = { clusterId: 0xc1n, revision: 9, filter };
  return [
    toSourceToken({ ...source, isIncomplete: true }),
    toSourceToken(source, { key: fromUtf8("key"), modRevision: 8 }),
  ];
}

function jsonOpening(): string {
  const context = {
    prefix: fromUtf8(""),
    point: { clusterId: 0xc1n, revision: 9 },
    isIncomplete: () => false,
  };
  return jsonObject.layout(context).opening;
}

function backupNames(): string[] {
  const at = { clusterId: 0xc1n, revision: 9, timelines: [sampleTimeline] };
  const seals = [{ sizeBytes: 4 }, { sizeBytes: 4, hash: "0123456789abcdef" }];
  return seals.map((seal) => sealedName(nextStem([], new Date(TIME_MS)), at, seal));
}

export const toolFormats: Record<string, StoredFormat> = {
  "backup-name": { number: BACKUP_NAME_FORMAT, samples: { names: backupNames } },
  recorder: { number: RECORDING_FORMAT, samples: { files: recorderFiles } },
  archive: { number: FORMAT_VERSION, samples: { objects: archiveObjects } },
  spool: { number: SPOOL_FORMAT, samples: { files: spoolFiles } },
  plan: { number: PLAN_FORMAT, samples: { file: planFile } },
  "export-token": {
    number: TOKEN_FORMAT,
    samples: { tokens: sourceTokens, json: jsonOpening, omissions: tokensWithOmissions },
  },
  contexts: { number: CONFIG_FORMAT, samples: { file: configFile } },
  certificates: { number: CERTIFICATES_FORMAT, samples: { files: certificateFiles } },
};
