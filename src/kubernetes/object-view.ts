/** Turns two versions of an object into the YAML texts that a diff compares. Secrets are masked here, for every front end. */

import type { ByteString } from "../lib/text/byte-string.ts";
import { countText } from "../lib/text/format.ts";
import { HELM_RECORD_START, holdsSecret } from "../lib/text/kubernetes-secret.ts";
import { hasField, isSelfDescribing, parseKubernetesKey } from "./key.ts";
import { isJsonObject, type Json, UNKNOWN_FIELD } from "./message.ts";
import { loadDecoder, mayBeObject, type StoredValue, withoutStatus } from "./object.ts";

/** The fields of a Secret whose entries are masked. Tools such as kapp and OpenShift copy the data into annotations. */
const SECRET_FIELDS = new Set(["data", "stringData", "annotations"]);

export interface ObjectView {
  /** The YAML of each version, or "" if the key is absent. A value that cannot be read is a comment that says why. */
  readonly before: string;
  readonly after: string;
  /** A sentence to show in place of the diff, if the values differ but the texts do not. */
  readonly note?: string;
}

/** Returns whether a value is shown as an object. A manifest that another program keeps under its own key is ordinary JSON, unless it holds a Secret. */
export function hasObjectView(key: string, value = ""): boolean {
  if (holdsSecret(value)) return true;
  if (!isSelfDescribing(value)) return mayBeObject(value);
  return (
    parseKubernetesKey(key, value) !== undefined && mayBeObject(value) && hasField(value, "metadata", "{")
  );
}

/** Returns undefined unless one of the values is from Kubernetes. Other values load neither the table nor the YAML library. */
export async function viewObject(
  key: string,
  before: string | undefined,
  after: string | undefined,
): Promise<ObjectView | undefined> {
  if (!hasObjectView(key, before) && !hasObjectView(key, after)) return undefined;
  const decoder = await loadDecoder();
  const [old, now] = [before, after].map((value) =>
    value === undefined ? undefined : decoder.decode(value as ByteString),
  );
  const isForeign = [old, now].every((stored) => stored === undefined || stored.kind === "foreign");
  if (isForeign && !holdsSecret(before) && !holdsSecret(after)) return undefined;
  const { toYaml } = await import("../lib/text/yaml.ts");
  const textOf = (stored: StoredValue | undefined, value = "", earlier?: StoredValue): string => {
    if (stored === undefined) return "";
    if (stored.kind === "object")
      return toYaml(
        masked(withoutStatus(stored.object), earlier?.kind === "object" ? earlier.object : undefined, false),
      );
    const isChanged = earlier?.kind === stored.kind && before !== after;
    return `# ${problemOf(stored, value)} ${placeholder(countText(value.length, "byte"), isChanged)}\n`;
  };
  const view = { before: textOf(old, before), after: textOf(now, after, old) };
  const isHidden = view.before === view.after && before !== after;
  return isHidden ? { ...view, note: "Only the status or managed metadata differs." } : view;
}

function problemOf(stored: Exclude<StoredValue, { kind: "object" }>, value: string): string {
  if (stored.kind === "encrypted")
    return `encrypted with the ${stored.provider} key ${JSON.stringify(stored.keyName)}`;
  if (stored.kind === "damaged") return `damaged: ${stored.reason}`;
  return holdsSecret(value) ? "hidden, because it holds a Secret" : "not a Kubernetes object";
}

/** Marks a change with a word, because a hash would let a reader test guesses of a password. */
function placeholder(text: string, isChanged: boolean): string {
  return isChanged ? `(${text}, changed)` : `(${text})`;
}

/**
 * Replaces secret entries, and the bytes of unknown fields, which can be secret too.
 * @param earlier - The same part of the version with which this one is compared.
 */
function masked(json: Json | undefined, earlier: Json | undefined, isInSecret: boolean): Json | undefined {
  if (Array.isArray(json))
    return json.map(
      (item, index) => masked(item, Array.isArray(earlier) ? earlier[index] : undefined, isInSecret) ?? null,
    );
  if (typeof json === "string" && holdsSecret(json)) return hidden(json, earlier);
  if (!isJsonObject(json)) return json;
  const isHelmRecord =
    isJsonObject(json.metadata) && String(json.metadata.name).startsWith(HELM_RECORD_START);
  const isSecret = isInSecret || isHelmRecord || json.kind === "Secret" || json.kind === "SecretList";
  return mapFields(json, earlier, (value, old, name) => {
    if (name.startsWith(UNKNOWN_FIELD) && Array.isArray(value))
      return placeholder(unknownText(value), differs(value, old));
    if (isSecret && SECRET_FIELDS.has(name))
      return isJsonObject(value) ? mapFields(value, old, hidden) : hidden(value, old);
    return masked(value, old, isSecret);
  });
}

function mapFields(
  object: object,
  earlier: Json | undefined,
  map: (value: Json, old: Json | undefined, name: string) => Json | undefined,
): Json {
  const oldFields = new Map(isJsonObject(earlier) ? Object.entries(earlier) : []);
  return Object.fromEntries(
    Object.entries(object).map(([name, value]) => [name, map(value, oldFields.get(name), name)]),
  );
}

function hidden(value: Json, old: Json | undefined): string {
  return placeholder("hidden", differs(value, old));
}

/** An added entry needs no mark, because the diff shows its line as added. */
function differs(value: Json, old: Json | undefined): boolean {
  return old !== undefined && JSON.stringify(value) !== JSON.stringify(old);
}

function unknownText(values: readonly Json[]): string {
  const sizeOf = (base64: string) => Math.floor((base64.replaceAll("=", "").length * 3) / 4);
  return values
    .map((value) => (typeof value === "string" ? countText(sizeOf(value), "byte") : JSON.stringify(value)))
    .join(", ");
}
