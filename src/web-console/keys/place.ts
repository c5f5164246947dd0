/** Converts between the URL and what the keys view shows. */

import { useMemo } from "preact/hooks";
import { useRoute } from "../router.tsx";
import { type Bytes, percentDecode, percentEncode } from "./model/bytes.ts";
import type { Format } from "./model/lines.ts";

/** The state of the keys view that a URL preserves. */
export interface Place {
  /** The search prefix. */
  readonly prefix?: Bytes | undefined;
  /** The selected key. */
  readonly key?: Bytes | undefined;
  /** The open tab of the selected key: "history", or absent for the tab with the current value. */
  readonly tab?: "history" | undefined;
  /** The display format that the user has chosen for the value. If absent, the format is detected from the value. */
  readonly format?: Format | undefined;
  /** The change that is selected in the history. Absent for the latest one. */
  readonly revision?: number | undefined;
}

/**
 * Maximum length of a URL's query. Longer parameters go into the fragment, which the browser does not send to
 * the server.
 */
const QUERY_LENGTH_MAX = 4096;

export function urlOf(place: Place): string {
  const query = Object.entries(place)
    .filter(([, value]) => value !== undefined && value !== "")
    .map(([name, value]) => `${name}=${percentEncode(String(value))}`)
    .join("&");
  return query === "" ? "/ui/keys" : `/ui/keys${query.length > QUERY_LENGTH_MAX ? "#" : "?"}${query}`;
}

/**
 * Returns the state of the keys view, such as the selected key, from the current URL. Invalid parameters are
 * ignored.
 */
export function usePlace(): Place {
  const query = useRoute().query || location.hash.slice(1);
  return useMemo(() => {
    const parameter = (name: string): Bytes | undefined => {
      const pair = query.split("&").find((each) => each.startsWith(`${name}=`));
      return percentDecode(pair?.slice(name.length + 1) ?? "") || undefined;
    };
    const revision = Number(parameter("revision"));
    return {
      prefix: parameter("prefix"),
      key: parameter("key"),
      tab: parameter("tab") === "history" ? "history" : undefined,
      format: (["text", "json", "hex"] as const).find((format) => format === parameter("format")),
      revision: Number.isSafeInteger(revision) && revision > 0 ? revision : undefined,
    };
  }, [query]);
}
