// Emits the TypeScript type and the codec of one message or enum.
//
// A message consists of parts: its fields outside oneofs, and its oneofs. The reader keeps each part in a local
// variable and ends with one object literal, so all decoded messages of a type have the same hidden class.
import {
  annotationsOf,
  capitalized,
  docComment,
  fullNameOf,
  isEnum,
  isMessage,
  nameOf,
  uncapitalized,
} from "./definitions.js";

/**
 * For each scalar type: the TypeScript type, the default value, the Reader method, and the Writer methods for a
 * field that omits its default value, for one that does not, and for a list.
 */
const integer = {
  type: "number",
  initial: "0",
  write: "int64",
  present: "presentInt64",
  list: "packedInt64",
};
const bigInteger = (name) => ({
  type: "bigint",
  initial: "0n",
  read: name,
  write: name,
  present: `present${capitalized(name)}`,
  list: `packed${capitalized(name)}`,
});
const scalars = {
  bool: { type: "boolean", initial: "false", read: "bool", write: "bool", present: "presentBool" },
  int32: { ...integer, read: "int32" },
  uint32: { ...integer, read: "uint32" },
  int64: { ...integer, read: "int64" },
  "int64 clamped": { ...integer, read: "clampedInt64" },
  "int64 anyInt64": { type: "number | bigint", initial: "0", read: "anyInt64", write: "anyInt64" },
  "int64 bigint": bigInteger("bigInt64"),
  uint64: { ...integer, read: "uint64" },
  "uint64 bigint": bigInteger("bigUint64"),
  string: {
    type: "string",
    initial: '""',
    read: "text",
    write: "text",
    present: "presentText",
    list: "texts",
  },
  bytes: {
    type: "ByteString",
    initial: "EMPTY",
    read: "bytes",
    write: "bytes",
    present: "presentBytes",
    list: "bytesList",
  },
  // An empty view is omitted even in a oneof.
  "bytes view": {
    type: "Uint8Array",
    initial: "NO_BYTES",
    read: "view",
    write: "rawBytes",
    present: "rawBytes",
  },
};

const VARINT = 0;
const LENGTH_DELIMITED = 2;
/** Field names that cannot be the name of a variable in a reader. */
const reservedNames = /^(reader|tag|custom|case|class|continue|default|delete|for|function|if|in|new|this)$/;

const unsupported = (field) =>
  new Error(
    `cannot generate a codec for ${fullNameOf(field)}: add its type to scripts/codecs/message-code.js`,
  );

const isVarint = (field) => !isMessage(field.resolvedType) && !["string", "bytes"].includes(field.type);
const tagOf = (field, wireType) => (field.id << 3) | wireType;
/** Returns the tag with which a field is written. Lists of numbers are packed. */
const writtenTagOf = (field) => tagOf(field, isVarint(field) && !field.repeated ? VARINT : LENGTH_DELIMITED);
/** protobufjs represents an `optional` field as a oneof with one member. */
const isOptional = (field) => field.options?.proto3_optional === true;
const oneofOf = (field) => (isOptional(field) ? null : field.partOf);
const typeOf = (message) => annotationsOf(message).type ?? nameOf(message);
/** etcd's messages are mutable, because the server completes the header of a response in place. */
const readonlyIn = (message) => (fullNameOf(message).startsWith("metastorepb.") ? "readonly " : "");

function variableOf(node) {
  const name = nameOf(node).split(".").at(-1);
  return reservedNames.test(name) ? `${name}Field` : name;
}

/** Returns the name of the message whose codec `message` shares, if it has no fields or only a header. */
function sharedCodecOf(message) {
  const names = message.fieldsArray.map(({ name }) => name).join();
  const shared = { "": "EmptyMessage", header: "HeaderOnlyResponse" }[names];
  return shared === message.name ? undefined : shared;
}

const codecNameOf = (message) => sharedCodecOf(message) ?? nameOf(message);

/** Describes one value of a field, whether the field is single, repeated or part of a oneof. */
function describeValue(field) {
  const annotations = annotationsOf(field);
  const embedded = isMessage(field.resolvedType) ? codecNameOf(field.resolvedType) : undefined;
  const variant = ["bigint", "clamped", "anyInt64", "view"].filter((name) => annotations[name]);
  const methods = embedded
    ? {
        type: typeOf(field.resolvedType),
        read: "message",
        write: "message",
        present: "message",
        list: "messages",
      }
    : scalars[[isEnum(field.resolvedType) ? "int32" : field.type, ...variant].join(" ")];
  if (methods === undefined) throw unsupported(field);
  const [readEmbedded, writeEmbedded] = embedded ? [[`read${embedded}`], [`write${embedded}`]] : [[], []];
  return {
    type: annotations.type ?? (annotations.closed ? nameOf(field.resolvedType) : methods.type),
    initial: methods.initial,
    read: annotations.read
      ? `custom.${annotations.read}(${["reader", ...readEmbedded]})`
      : `reader.${methods.read}(${readEmbedded})`,
    /** Returns the statement that writes `value`. `form` is "write", "present" or "list". */
    write(form, value) {
      const operands = [writtenTagOf(field), value, ...writeEmbedded];
      if (annotations.write) return `custom.${annotations.write}(writer, ${operands});`;
      if (methods[form] === undefined) throw unsupported(field);
      return `writer.${methods[form]}(${operands});`;
    },
  };
}

const block = (statements) => (statements.length === 1 ? statements[0] : `{\n${statements.join("\n")}\n}`);
/** Returns the branch of a reader that handles one tag. */
const branch = (tag, ...statements) => `if (tag === ${tag}) ${block(statements)}`;

/** Returns an object literal of the default values of a message. */
function defaultsOf(message, ...further) {
  const properties = partsOf(message).map((part) => `${part.name}: ${part.absent ?? part.initial}`);
  return `{ ${[...properties, ...further]} }`;
}

function singlePart(field) {
  const { present, closed, omittable, finish } = annotationsOf(field);
  const value = describeValue(field);
  const variable = variableOf(field);
  const tag = writtenTagOf(field);
  const mayBeUnset = isMessage(field.resolvedType) || isOptional(field);
  const initial = mayBeUnset || finish ? "undefined" : value.initial;
  const absent = present ? defaultsOf(field.resolvedType) : undefined;
  const unknown = closed && Object.values(field.resolvedType.values).map((each) => `value !== ${each}`);
  const read = closed
    ? [
        `const value = ${value.read};`,
        `if (${unknown.join(" && ")}) throw new DecodeError(\`${closed} \${value}\`);`,
        `${variable} = value;`,
      ]
    : [`${variable} = ${value.read};`];
  const write = (property) => {
    if (isOptional(field)) return `if (${property} !== undefined) ${value.write("present", property)}`;
    return value.write("write", omittable && !mayBeUnset ? `${property} ?? ${initial}` : property);
  };
  const storedType = mayBeUnset ? `${value.type} | undefined` : value.type;
  return {
    type: present ? value.type : storedType,
    initial,
    absent,
    declaration: declarationOf(
      variable,
      finish ? `Parameters<typeof custom.${finish}>[0]` : storedType,
      initial,
    ),
    branches: [branch(tag, ...read)],
    result: finish ? `custom.${finish}(${variable})` : present ? `${variable} ?? ${absent}` : variable,
    write,
  };
}

function declarationOf(variable, type, initial) {
  if (initial === "undefined") return `let ${variable}: ${type};`;
  const isInferred = ["number", "bigint", "boolean", "string", "ByteString"].includes(type);
  return `let ${variable}${isInferred ? "" : `: ${type}`} = ${initial};`;
}

function listPart(field) {
  const { guard, limit, packedOnly } = annotationsOf(field);
  const value = describeValue(field);
  const variable = variableOf(field);
  const [, budget, text] = /^(\w+) (.+)$/.exec(limit ?? "") ?? [];
  const checks = [
    ...(guard ? [`custom.${guard}(reader, ${variable});`] : []),
    ...(limit ? [`reader.spend("${budget}", ${JSON.stringify(text)});`] : []),
  ];
  const append = (wireType) => branch(tagOf(field, wireType), ...checks, `${variable}.push(${value.read});`);
  const readElement = checks.length === 0 ? value.read : block([...checks, `return ${value.read};`]);
  const packed = branch(writtenTagOf(field), `reader.packed(${variable}, (reader) => ${readElement});`);
  return {
    type: `${readonlyIn(field.parent)}${value.type}[]`,
    initial: "[]",
    declaration: `const ${variable}: ${value.type}[] = [];`,
    // A list of numbers may arrive packed, unpacked, or as a mixture of both.
    branches: isVarint(field)
      ? [packed, ...(packedOnly ? [] : [append(VARINT)])]
      : [append(LENGTH_DELIMITED)],
    write: (property) => value.write("list", property),
  };
}

/** A map is a list of entries. Each is a message with the key in field 1 and the value in field 2. */
function mapPart(field) {
  if (field.keyType !== "string" || !isMessage(field.resolvedType)) throw unsupported(field);
  const variable = variableOf(field);
  const valueType = typeOf(field.resolvedType);
  const codec = codecNameOf(field.resolvedType);
  const entry = `${nameOf(field.parent)}${capitalized(variable)}Entry`;
  const tag = tagOf(field, LENGTH_DELIMITED);
  return {
    type: `Map<string, ${valueType}>`,
    initial: "new Map()",
    declaration: `const ${variable} = new Map<string, ${valueType}>();`,
    branches: [branch(tag, `${variable}.set(...reader.message(read${entry}));`)],
    write: (property) => `writer.messages(${tag}, [...${property}], write${entry});`,
    support: `
      function write${entry}(writer: Writer, [key, value]: [string, ${valueType}]): void {
        writer.message(18, value, write${codec});
        writer.presentText(10, key);
      }

      function read${entry}(reader: Reader): [string, ${valueType}] {
        let key = "";
        let value: ${valueType} = ${defaultsOf(field.resolvedType)};
        ${loopCode([branch(10, "key = reader.text();"), branch(18, `value = reader.message(read${codec});`)])}
        return [key, value];
      }`,
  };
}

/** A oneof is a discriminated union. Each member holds its value in one property, or its fields inline. */
function oneofPart(oneof) {
  const annotations = annotationsOf(oneof);
  const { discriminator = "case", required } = annotations;
  const variable = variableOf(oneof);
  const modifier = readonlyIn(oneof.parent);
  const members = oneof.fieldsArray.map((field) => {
    const { inline, slot = annotations.slot ?? nameOf(field) } = annotationsOf(field);
    const value = describeValue(field);
    const label = `${discriminator}: "${nameOf(field)}"`;
    const contents = inline
      ? propertiesCode(partsOf(field.resolvedType), modifier)
      : `${modifier}${slot}: ${value.type}`;
    const read = inline ? `...${value.read}` : `${slot}: ${value.read}`;
    return {
      type: `${docComment(field)}| { ${modifier}${label}; ${contents} }`,
      branch: branch(writtenTagOf(field), `${variable} = { ${label}, ${read} };`),
      write: (union) =>
        `if (${union}.${discriminator} === "${nameOf(field)}") ${value.write("present", inline ? union : `${union}.${slot}`)}`,
    };
  });
  const unset = `{ ${discriminator}: undefined }`;
  const union = [...members.map(({ type }) => type), ...(required ? [] : [`| ${unset}`])].join("\n");
  const isWhole = isUnion(oneof.parent);
  const type = isWhole
    ? nameOf(oneof.parent)
    : (annotations.type ?? nameOf(oneof.parent) + capitalized(variable));
  return {
    type,
    initial: unset,
    declaration: `let ${variable}: ${type} | undefined;`,
    branches: members.map((member) => member.branch),
    check: required && `if (${variable} === undefined) throw new DecodeError(${JSON.stringify(required)});`,
    result: required ? variable : `${variable} ?? ${unset}`,
    write: (property) => members.map((member) => member.write(property)).join("\nelse "),
    support: `${docComment(isWhole ? oneof.parent : oneof)}export type ${type} =\n${union};`,
  };
}

/** Returns whether a message consists of one oneof. Its type is then the union itself. */
function isUnion({ fieldsArray: [first, ...others] }) {
  const oneof = first && oneofOf(first);
  return Boolean(oneof) && others.every((field) => field.partOf === oneof);
}

/** Returns the parts of a message in the order of their properties: fields as declared, oneofs, omittable fields. */
function partsOf(message) {
  const nodes = [...new Set(message.fieldsArray.map((field) => oneofOf(field) ?? field))];
  const rankOf = (node) => (annotationsOf(node).omittable ? 2 : node.fieldsArray ? 1 : 0);
  return nodes
    .toSorted((left, right) => rankOf(left) - rankOf(right))
    .map((node) => {
      const isOneof = node.fieldsArray !== undefined;
      const partOf = isOneof ? oneofPart : node.map ? mapPart : node.repeated ? listPart : singlePart;
      return {
        name: nameOf(node),
        number: (isOneof ? node.fieldsArray[0] : node).id,
        doc: isOneof ? "" : docComment(node),
        isOmittable: annotationsOf(node).omittable === true,
        result: variableOf(node),
        ...partOf(node),
      };
    });
}

/** Formats each part with `format`. Parts with names such as `id.sequence` are passed to `nest` as one group. */
function grouped(parts, format, nest) {
  const outerName = (part) => part.name.split(".")[0];
  return [...new Set(parts.map(outerName))].map((name) => {
    const group = parts.filter((part) => outerName(part) === name);
    if (group[0].name === name) return format(group[0]);
    return nest(
      name,
      group.map((part) => ({ ...part, name: part.name.slice(name.length + 1) })),
    );
  });
}

function propertiesCode(parts, modifier) {
  return grouped(
    parts,
    ({ doc, name, isOmittable, type }) =>
      `${doc && `\n${doc}`}${modifier}${name}${isOmittable ? "?" : ""}: ${type};`,
    (name, group) => `${modifier}${name}: {\n${propertiesCode(group, modifier)} };`,
  ).join(" ");
}

/** Returns the expression for a decoded message. An omittable property is left out if it has its default value. */
function resultCode(parts) {
  const omittable = parts.find((part) => part.isOmittable);
  if (omittable !== undefined) {
    const without = resultCode(parts.filter((part) => part !== omittable));
    const including = resultCode(
      parts.map((part) => (part === omittable ? { ...part, isOmittable: false } : part)),
    );
    return `${omittable.result} === ${omittable.initial} ? ${without} : ${including}`;
  }
  const properties = grouped(
    parts,
    ({ name, result }) => (name === result ? name : `${name}: ${result}`),
    (name, group) => `${name}: ${resultCode(group)}`,
  );
  return `{ ${properties} }`;
}

function loopCode(branches, strict) {
  const otherwise = strict
    ? `throw new UnknownFieldError(${JSON.stringify(strict)}, tag >>> 3);`
    : "reader.skip(tag);";
  return `while (reader.hasMore) {
    const tag = reader.tag();
    ${[...branches, otherwise].join("\nelse ")}
  }`;
}

function typeCode(message, parts) {
  if (annotationsOf(message).type || isUnion(message)) return "";
  const name = nameOf(message);
  return parts.length === 0
    ? `${docComment(message)}export type ${name} = Readonly<Record<never, never>>;`
    : `${docComment(message)}export interface ${name} {\n${propertiesCode(parts, readonlyIn(message))}\n}`;
}

/** Returns `writeX` and `readX`. */
function functionsCode(message, parts) {
  const { strict, finish } = annotationsOf(message);
  const [name, type, isWhole] = [nameOf(message), typeOf(message), isUnion(message)];
  const unused = parts.length === 0 ? "_" : "";
  // The Writer fills its buffer from the end, so the fields are written in descending order.
  const writes = parts
    .toSorted((left, right) => right.number - left.number)
    .map((part) => part.write(isWhole ? "message" : `message.${part.name}`));
  const result = isWhole ? parts[0].result : resultCode(parts);
  const reads = [
    ...parts.map((part) => part.declaration),
    loopCode(
      parts.flatMap((part) => part.branches),
      strict,
    ),
    ...parts.flatMap((part) => part.check ?? []),
    `return ${finish ? `custom.${finish}(${result})` : result};`,
  ];
  return `
    export function write${name}(${unused}writer: Writer, ${unused}message: ${type}): void {
      ${writes.join("\n")}
    }

    export function read${name}(reader: Reader): ${type} {
      ${reads.join("\n")}
    }`;
}

/** Returns the declarations that `@create` and `@tags` ask for. */
function helpersCode(message) {
  const { create, tags } = annotationsOf(message);
  const name = nameOf(message);
  const tagsByName = message.fieldsArray.map((field) => `${variableOf(field)}: ${writtenTagOf(field)}`);
  return [
    create &&
      `/** Returns a ${name} with the given fields, and the default values for all others. */
      export function create${name}(fields: Partial<${name}>): ${name} {
        return ${defaultsOf(message, "...fields")};
      }`,
    tags && `export const ${uncapitalized(name)}Tags = { ${tagsByName} } as const;`,
  ];
}

/**
 * Returns the type and the functions of a message.
 * @param hasWholeCodec - Whether to emit `encodeX` and `decodeX` in addition to `writeX` and `readX`.
 */
export function messageCode(message, hasWholeCodec) {
  const name = nameOf(message);
  const shared = sharedCodecOf(message);
  if (shared !== undefined) {
    return `${docComment(message)}export type ${name} = ${shared};
      export const encode${name} = encode${shared};
      export const decode${name} = decode${shared};`;
  }
  const { adjustLimits } = annotationsOf(message);
  const parts = partsOf(message);
  // The PURE comments let the bundler drop the server's codecs from the client library.
  const wholeCodec = `export const encode${name} = /* @__PURE__ */ encoder(write${name});
    export const decode${name} = /* @__PURE__ */ decoder(read${name}${adjustLimits ? `, custom.${adjustLimits}` : ""});`;
  return [
    ...parts.map((part) => part.support),
    typeCode(message, parts),
    functionsCode(message, parts),
    hasWholeCodec && wholeCodec,
    ...helpersCode(message),
  ]
    .filter(Boolean)
    .join("\n\n");
}

/** Returns an object with the values of an enum by name, and the type of these values. */
export function enumCode(type) {
  const name = nameOf(type);
  const object = uncapitalized(name);
  const values = Object.entries(type.values).map(
    ([key, value]) => `${nameOf({ name: key, options: type.valuesOptions?.[key] })}: ${value}`,
  );
  return `${docComment(type)}export const ${object} = { ${values} } as const;
    export type ${name} = (typeof ${object})[keyof typeof ${object}];`;
}
