/**
 * Reads the variables of Bitnami's etcd image that ask for access control or for a restore. etcd has no flags for them.
 * If they were ignored, a member would look healthy although it is open to everyone, or empty.
 */

import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { withoutLastLineEnding } from "../../../lib/text/decode-text.ts";
import type { Settings } from "../flags/flags.ts";
import { PASSWORD_LENGTH_MAX } from "../flags/security.ts";
import type { ConfigInput } from "../parse/sources.ts";

/** The password of the user root in a new cluster. It is not a field, so that it cannot be logged. */
export interface RootPassword {
  /** The variable that has set the password. */
  readonly source: string;
  /** Returns a new bcrypt hash of the password. */
  hash(): Promise<string>;
  matches(hash: string): Promise<boolean>;
}

const isYes = (text = ""): boolean => /^(?:yes|true|1)$/i.test(text);

/**
 * Returns the password for root, if a variable sets one. As in Bitnami's image, a file takes precedence.
 *
 * @throws UsageError if the password is unusable, or if it is empty or missing and ALLOW_NONE_AUTHENTICATION does not allow that.
 */
export function rootPasswordOf(input: ConfigInput, settings: Settings): RootPassword | undefined {
  const { env } = input;
  const names = ["METASTORE", "ETCD"].flatMap((prefix) => [
    `${prefix}_ROOT_PASSWORD_FILE`,
    `${prefix}_ROOT_PASSWORD`,
  ]);
  const source = names.find((name) => env[name]);
  if (source === undefined) {
    const allowsNone = env["ALLOW_NONE_AUTHENTICATION"];
    if (isYes(allowsNone) || settings.initialAdmin !== undefined) return undefined;
    // A shell or Compose turns a secret that is missing into an empty value.
    const empty = names.find((name) => env[name] === "");
    if (empty !== undefined) {
      throw new UsageError(
        `${empty} is set but empty, so root would have no password`,
        `Give ${empty} a value. To start without a password, remove the variable or set ALLOW_NONE_AUTHENTICATION=yes.`,
      );
    }
    if (!allowsNone) return undefined;
    throw new UsageError(
      `ALLOW_NONE_AUTHENTICATION=${allowsNone} requires authentication, but root has no password`,
      "Set ETCD_ROOT_PASSWORD or ETCD_ROOT_PASSWORD_FILE, or remove ALLOW_NONE_AUTHENTICATION.",
    );
  }
  const password = source.endsWith("_FILE") ? readPassword(input, source) : env[source]!;
  const lengthMin = Math.max(1, settings.passwordLengthMin);
  if ([...password].length < lengthMin || Buffer.byteLength(password) > PASSWORD_LENGTH_MAX) {
    throw new UsageError(
      `${source}: the password is too short or too long`,
      `Use a password of ${lengthMin} or more characters, and at most ${PASSWORD_LENGTH_MAX} bytes.`,
    );
  }
  return {
    source,
    hash: async () => (await import("bcryptjs")).hash(password, settings.bcryptCost),
    matches: async (hash) => (await import("bcryptjs")).compare(password, hash).catch(() => false),
  };
}

function readPassword({ env, readFile }: ConfigInput, source: string): string {
  try {
    return withoutLastLineEnding(readFile(env[source]!));
  } catch (error) {
    if (error instanceof UsageError) throw error;
    throw new UsageError(
      `${source}: cannot read the password: ${(error as Error).message}`,
      "Check that the file exists and that this user can read it.",
    );
  }
}

/** Throws UsageError if a variable asks the member to restore a snapshot when it starts. */
export function assertNoRestoreRequested({ env }: ConfigInput): void {
  const name = ["ETCD_START_FROM_SNAPSHOT", "ETCD_DISASTER_RECOVERY"].find((each) => isYes(env[each]));
  if (name === undefined) return;
  throw new UsageError(
    `${name} is not supported: a member does not restore a snapshot by itself`,
    `Remove ${name}. To start from a snapshot, first run "${commandText("snapshot restore", "FILE", ["--data-dir", "DIRECTORY"])}".`,
  );
}
