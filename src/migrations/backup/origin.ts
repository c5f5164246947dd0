/** Before MetaStore's metadata in a backup had a number, it listed no timelines at first, and then called them histories. */

type Fields = Readonly<Record<string, unknown>>;

/** Returns the fields of metadata without a number as those of format 1. Other metadata is returned as it is. */
export function upgradeOrigin(fields: Fields): Fields {
  if (fields["format"] !== undefined) return fields;
  const { histories = [], ...rest } = fields;
  return { timelines: histories, ...rest, format: 1 };
}
