/** The flags for encryption that the `archive`, `snapshot` and `export` commands share. keys.ts reads their values. */

import { Flags } from "@oclif/core";

/** The flags of a command that writes objects. Pass their values to `encryptionOf`. */
export const encryptionFlags = {
  "encrypt-to": Flags.string({
    description:
      "Encrypt to this age public key, as printed by archive keygen. Repeat the flag to let each of several keys decrypt.",
    helpValue: "<age1...>",
    multiple: true,
    multipleNonGreedy: true,
  }),
  plaintext: Flags.boolean({
    description: "Do not encrypt. Read access to the destination then reveals all data.",
  }),
};

/** The flag of a command that reads objects. Pass its value to `identitiesOf`. */
export const identityFlags = {
  identity: Flags.string({
    description:
      "Decrypt with the secret key in this file. Can be repeated. Data that is not encrypted is then rejected.",
    helpValue: "<file>",
    multiple: true,
    multipleNonGreedy: true,
  }),
};
