import assert from "node:assert/strict";
import type { MethodDefinition, ServiceDefinition } from "@grpc/proto-loader";
import { enumSpecs, type FieldSpec, messageSpecs, methodSpecs } from "./etcd-api-spec.ts";
import { packages } from "./reference.ts";

interface FieldDescriptor {
  readonly name: string;
  readonly number: number;
  readonly label: string;
  readonly type: string;
  readonly typeName: string;
}

interface MessageDescriptor {
  readonly field: readonly FieldDescriptor[];
  readonly enumType: readonly EnumDescriptor[];
}

interface EnumDescriptor {
  readonly name: string;
  readonly value: readonly { readonly name: string; readonly number: number }[];
}

const ownPackage = "metastorepb.";
const messageFormat = "Protocol Buffer 3 DescriptorProto";
const enumFormat = "Protocol Buffer 3 EnumDescriptorProto";

describe("The files in proto/", () => {
  it("define exactly the expected messages and fields of the etcd API", () => {
    assert.deepEqual(definitions(messageFormat), [...messageSpecs.keys()].sort());
    for (const [name, fields] of messageSpecs) {
      const { field } = descriptor(name) as MessageDescriptor;
      assert.deepEqual(field.map(describeField), fields.map(describeSpec), name);
    }
  });

  it("define exactly the expected enum values of the etcd API", () => {
    const loaded = new Map(definitions(enumFormat).map((name) => [name, descriptor(name) as EnumDescriptor]));
    for (const message of definitions(messageFormat)) {
      for (const nested of (descriptor(message) as MessageDescriptor).enumType) {
        loaded.set(`${message}.${nested.name}`, nested);
      }
    }
    assert.deepEqual([...loaded.keys()].sort(), [...enumSpecs.keys()].sort());
    for (const [name, values] of enumSpecs) {
      const loadedValues = loaded.get(name)?.value ?? [];
      assert.deepEqual(
        loadedValues.map((each) => ({ name: each.name, number: each.number })),
        values,
        name,
      );
    }
  });

  it("define exactly the expected RPC methods of the etcd API", () => {
    const loaded = new Map(services().flatMap(([, service]) => methodsOf(service)));
    assert.deepEqual([...loaded.keys()].sort(), [...methodSpecs.keys()].sort());
    for (const [path, spec] of methodSpecs) {
      const method = loaded.get(path);
      assert.ok(method !== undefined);
      assert.deepEqual(
        {
          request: (method.requestType.type as { name: string }).name,
          response: (method.responseType.type as { name: string }).name,
          kind: kindOf(method),
        },
        spec,
        path,
      );
    }
  });

  it("are tested against a complete list of the etcd 3.8 API, judging by its number of messages, enums and methods", () => {
    const etcd = (name: string): boolean => !name.includes("grpc.health");
    const messages = [...messageSpecs].filter(([name]) => etcd(name));
    const enums = [...enumSpecs].filter(([name]) => etcd(name));
    assert.equal(messages.length, 117);
    assert.equal(sum(messages.map(([, fields]) => fields.length)), 261);
    assert.equal(enums.length, 10);
    assert.equal(sum(enums.map(([, values]) => values.length)), 33);
    assert.equal([...methodSpecs.keys()].filter(etcd).length, 49);
  });
});

function definitions(format: string): string[] {
  return Object.keys(packages)
    .filter((name) => !name.startsWith(ownPackage) && packages[name]?.format === format)
    .sort();
}

function descriptor(name: string): object {
  const definition = packages[name];
  assert.ok(definition !== undefined && "type" in definition, name);
  return definition.type as object;
}

function services(): [string, ServiceDefinition][] {
  return Object.entries(packages).filter(
    (entry): entry is [string, ServiceDefinition] =>
      !("format" in entry[1]) && !entry[0].startsWith(ownPackage),
  );
}

function methodsOf(service: ServiceDefinition): [string, MethodDefinition<object, object>][] {
  return Object.values(service).map((method) => [method.path, method]);
}

function kindOf(method: MethodDefinition<object, object>): string {
  if (method.requestStream) return "bidi-stream";
  return method.responseStream ? "server-stream" : "unary";
}

function describeField(field: FieldDescriptor): string {
  const scalar = field.type.replace("TYPE_", "").toLowerCase();
  const type = field.typeName === "" ? scalar : (field.typeName.split(".").pop() ?? "");
  return `${field.number} ${field.name} ${type}${field.label === "LABEL_REPEATED" ? "*" : ""}`;
}

function describeSpec(spec: FieldSpec): string {
  return `${spec.number} ${spec.name} ${spec.type}${spec.isRepeated ? "*" : ""}`;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
