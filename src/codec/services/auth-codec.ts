import { EMPTY } from "../../lib/bytes.ts";
import type {
  AuthenticateResponse,
  AuthRoleGetResponse,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthStatusResponse,
  AuthUserAddRequest,
  AuthUserGetResponse,
  AuthUserListResponse,
  Permission,
} from "../messages.ts";
import { decoder, encoder } from "../protobuf/codec.ts";
import type { Reader } from "../protobuf/wire-reader.ts";
import type { Writer } from "../protobuf/wire-writer.ts";
import { readResponseHeader, writeResponseHeader } from "./header-codec.ts";

/** Both directions of one message. */
export interface MessageCodec<T> {
  readonly write: (writer: Writer, message: T) => void;
  readonly read: (reader: Reader) => T;
  readonly encode: (message: T) => Buffer;
  /** Throws DecodeError. */
  readonly decode: (bytes: Uint8Array) => T;
}

function codecOf<T>(
  write: (writer: Writer, message: T) => void,
  read: (reader: Reader) => T,
): MessageCodec<T> {
  return { write, read, encode: encoder(write), decode: decoder(read) };
}

/** A message that has nothing but texts: these, from field 1 on. It comes seldom, so its fields are found by name. */
function textsCodec<const Name extends string>(
  ...names: readonly Name[]
): MessageCodec<Record<Name, string>> {
  const tagOf = (at: number): number => ((at + 1) << 3) | 2;
  return codecOf(
    (writer, message) => {
      for (let at = names.length - 1; at >= 0; at--) writer.text(tagOf(at), message[names[at] as Name]);
    },
    (reader) => {
      const message = Object.fromEntries(names.map((name) => [name, ""])) as Record<Name, string>;
      while (reader.hasMore) {
        const tag = reader.tag();
        const name = names.find((_, at) => tagOf(at) === tag);
        if (name === undefined) reader.skip(tag);
        else message[name] = reader.text();
      }
      return message;
    },
  );
}

export const permissionCodec = codecOf<Permission>(
  (writer, permission) => {
    writer.bytes(0x1a, permission.rangeEnd);
    writer.bytes(0x12, permission.key);
    writer.int64(0x08, permission.permType);
  },
  (reader) => {
    const permission: Permission = { permType: 0, key: EMPTY, rangeEnd: EMPTY };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x08) permission.permType = reader.int32();
      else if (tag === 0x12) permission.key = reader.bytes();
      else if (tag === 0x1a) permission.rangeEnd = reader.bytes();
      else reader.skip(tag);
    }
    return permission;
  },
);

const userOptionsCodec = codecOf<{ noPassword: boolean }>(
  (writer, options) => writer.bool(0x08, options.noPassword),
  (reader) => {
    const options = { noPassword: false };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x08) options.noPassword = reader.bool();
      else reader.skip(tag);
    }
    return options;
  },
);

export const userAddRequest = codecOf<AuthUserAddRequest>(
  (writer, message) => {
    writer.text(0x22, message.hashedPassword);
    writer.message(0x1a, message.options, userOptionsCodec.write);
    writer.text(0x12, message.password);
    writer.text(0x0a, message.name);
  },
  (reader) => {
    const message: AuthUserAddRequest = { name: "", password: "", options: undefined, hashedPassword: "" };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x0a) message.name = reader.text();
      else if (tag === 0x12) message.password = reader.text();
      else if (tag === 0x1a) message.options = reader.message(userOptionsCodec.read);
      else if (tag === 0x22) message.hashedPassword = reader.text();
      else reader.skip(tag);
    }
    return message;
  },
);

export const roleGrantPermissionRequest = codecOf<AuthRoleGrantPermissionRequest>(
  (writer, message) => {
    writer.message(0x12, message.perm, permissionCodec.write);
    writer.text(0x0a, message.name);
  },
  (reader) => {
    const message: AuthRoleGrantPermissionRequest = { name: "", perm: undefined };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x0a) message.name = reader.text();
      else if (tag === 0x12) message.perm = reader.message(permissionCodec.read);
      else reader.skip(tag);
    }
    return message;
  },
);

export const roleRevokePermissionRequest = codecOf<AuthRoleRevokePermissionRequest>(
  (writer, message) => {
    writer.bytes(0x1a, message.rangeEnd);
    writer.bytes(0x12, message.key);
    writer.text(0x0a, message.role);
  },
  (reader) => {
    const message: AuthRoleRevokePermissionRequest = { role: "", key: EMPTY, rangeEnd: EMPTY };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x0a) message.role = reader.text();
      else if (tag === 0x12) message.key = reader.bytes();
      else if (tag === 0x1a) message.rangeEnd = reader.bytes();
      else reader.skip(tag);
    }
    return message;
  },
);

export const authenticateRequest = textsCodec("name", "password");
export const userChangePasswordRequest = textsCodec("name", "password", "hashedPassword");
export const userGrantRoleRequest = textsCodec("user", "role");
export const userRevokeRoleRequest = textsCodec("name", "role");
/** UserGet, UserDelete and RoleAdd. */
export const nameRequest = textsCodec("name");
/** RoleGet and RoleDelete. */
export const roleRequest = textsCodec("role");

export const authStatusResponse = codecOf<AuthStatusResponse>(
  (writer, message) => {
    writer.int64(0x18, message.authRevision);
    writer.bool(0x10, message.enabled);
    writer.message(0x0a, message.header, writeResponseHeader);
  },
  (reader) => {
    const message: AuthStatusResponse = { header: undefined, enabled: false, authRevision: 0 };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x0a) message.header = reader.message(readResponseHeader);
      else if (tag === 0x10) message.enabled = reader.bool();
      else if (tag === 0x18) message.authRevision = reader.uint64();
      else reader.skip(tag);
    }
    return message;
  },
);

export const authenticateResponse = codecOf<AuthenticateResponse>(
  (writer, message) => {
    writer.text(0x12, message.token);
    writer.message(0x0a, message.header, writeResponseHeader);
  },
  (reader) => {
    const message: AuthenticateResponse = { header: undefined, token: "" };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x0a) message.header = reader.message(readResponseHeader);
      else if (tag === 0x12) message.token = reader.text();
      else reader.skip(tag);
    }
    return message;
  },
);

/** UserGet and RoleList. */
export const rolesResponse = codecOf<AuthUserGetResponse>(
  (writer, message) => {
    writer.texts(0x12, message.roles);
    writer.message(0x0a, message.header, writeResponseHeader);
  },
  (reader) => {
    const message: AuthUserGetResponse = { header: undefined, roles: [] };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x0a) message.header = reader.message(readResponseHeader);
      else if (tag === 0x12) message.roles.push(reader.text());
      else reader.skip(tag);
    }
    return message;
  },
);

export const userListResponse = codecOf<AuthUserListResponse>(
  (writer, { header, users }) => rolesResponse.write(writer, { header, roles: users }),
  (reader) => {
    const { header, roles } = rolesResponse.read(reader);
    return { header, users: roles };
  },
);

export const roleGetResponse = codecOf<AuthRoleGetResponse>(
  (writer, message) => {
    writer.messages(0x12, message.perm, permissionCodec.write);
    writer.message(0x0a, message.header, writeResponseHeader);
  },
  (reader) => {
    const message: AuthRoleGetResponse = { header: undefined, perm: [] };
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag === 0x0a) message.header = reader.message(readResponseHeader);
      else if (tag === 0x12) message.perm.push(reader.message(permissionCodec.read));
      else reader.skip(tag);
    }
    return message;
  },
);
