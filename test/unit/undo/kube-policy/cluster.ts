/** A store in memory to which a test writes objects as kube-apiserver would. A path is a key without the cluster's prefix. */

import { toKeyValue } from "../../../../src/cli/past/differences.ts";
import type { PastStore } from "../../../../src/cli/past/past-store.ts";
import { SpillFile } from "../../../../src/cli/plans/index.ts";
import { planRollback } from "../../../../src/cli/undo/rollback.ts";
import { KeyRange } from "../../../../src/client/index.ts";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import type { Filter, PlanOptions } from "../../../../src/undo/index.ts";
import { bytes, MemoryStore } from "../fixture.ts";

type Fields = Record<string, unknown> & { readonly metadata?: object };

export class Cluster extends MemoryStore {
  readonly prefix: string;
  /** The first revision of the mistake, and the keys before it. */
  from = 1;
  good: Record<string, string> = {};

  constructor(prefix = "/registry/") {
    super();
    this.prefix = prefix;
    this.create("namespaces/default").create("namespaces/shop");
  }

  valueAt(path: string): string | undefined {
    return this.state()[this.prefix + path];
  }

  objectAt(path: string) {
    return JSON.parse(this.valueAt(path)!);
  }

  put(path: string, value: string): this {
    return this.write(`${this.second} kube ${this.prefix}${path}=${value}`);
  }

  create(path: string, { metadata, ...fields }: Fields = {}): this {
    const identity = { name: path.split("/").at(-1), uid: `uid-${this.revision}` };
    return this.put(
      path,
      JSON.stringify({ apiVersion: "v1", kind: "Object", metadata: { ...identity, ...metadata }, ...fields }),
    );
  }

  createOwned(path: string, owner: string): this {
    const {
      apiVersion,
      kind,
      metadata: { name, uid },
    } = this.objectAt(owner);
    return this.create(path, { metadata: { ownerReferences: [{ apiVersion, kind, name, uid }] } });
  }

  update(path: string, { metadata, ...fields }: Fields): this {
    const object = this.objectAt(path);
    return this.put(
      path,
      JSON.stringify({ ...object, metadata: { ...object.metadata, ...metadata }, ...fields }),
    );
  }

  mark(...paths: string[]): this {
    for (const path of paths) this.update(path, { metadata: { deletionTimestamp: "2026" } });
    return this;
  }

  remove(...paths: string[]): this {
    return this.write(...paths.map((path) => `${this.second} kube -${this.prefix}${path}`));
  }

  wait(seconds: number): this {
    this.second += seconds;
    return this;
  }

  beginMistake(): this {
    this.from = this.revision + 1;
    this.good = this.state();
    return this;
  }

  /** Returns the list since the start of the mistake. */
  entries(filter: Filter = {}) {
    return this.list({ revisions: { from: this.from }, ...filter });
  }

  undoPeriod(options: Partial<PlanOptions> = {}, filter: Filter = {}) {
    return this.undo(
      { filter: { prefixes: bytes(this.prefix), revisions: { from: this.from }, ...filter } },
      options,
    );
  }

  /** Returns the steps of a rollback to the state before the mistake. */
  async rollbackSteps(start = "") {
    const prefix = this.prefix + start;
    const keys = [...new Set(this.changes.map(({ key }) => key))]
      .filter((key) => key.startsWith(prefix))
      .sort();
    const readPage = async (revision: number) => {
      const versions = await this.get(keys, revision);
      return { revision, kvs: keys.flatMap((key, index) => toKeyValue(key, versions[index]) ?? []) };
    };
    const latest = this.revision;
    const reader = Object.assign(this, {
      client: {
        kv: { range: async () => ({ header: { clusterId: 1n, revision: latest } }) },
        async *pastPages(_range: KeyRange, { revision }: { revision: number }) {
          yield await readPage(revision || latest);
        },
      },
      stamps: { read: async () => [] },
    }) as unknown as PastStore;
    const range = new KeyRange(prefix as ByteString, `${prefix}\xff` as ByteString);
    const spillFile = new SpillFile();
    try {
      return [...(await planRollback(reader, range, { rev: this.from - 1 }, spillFile)).plan];
    } finally {
      spillFile.close();
    }
  }

  undoDeletions(options: Partial<PlanOptions> = {}) {
    return this.undoPeriod(options, { isDeletionsOnly: true });
  }
}

export const encrypted = (text: string, key = "one") => `k8s:enc:aescbc:v1:${key}:${text}`;

export const NAMESPACE = "namespaces/shop";
export const SETTINGS = "configmaps/shop/settings";
export const SECRET = "secrets/shop/password";
export const DEFINITION = "apiextensions.k8s.io/customresourcedefinitions/proxies.example.com";
export const PROXY = "example.com/proxies/shop/edge";
export const SET = "statefulsets/shop/db";
export const POD = "pods/shop/db-0";

/** Returns a cluster in which a custom resource owns a StatefulSet, which owns a Secret. */
export function clusterWithOperator(prefix?: string): Cluster {
  return new Cluster(prefix)
    .create(DEFINITION, { spec: { names: { kind: "Proxy" } } })
    .create(PROXY, { apiVersion: "example.com/v1", kind: "Proxy" })
    .createOwned(SET, PROXY)
    .update(SET, { apiVersion: "apps/v1", kind: "StatefulSet" })
    .createOwned(SECRET, SET);
}
