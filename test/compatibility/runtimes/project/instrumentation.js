// Next.js calls this once when its server starts.
export async function register() {
  if (process.env.NEXT_RUNTIME === "nodejs") {
    const { connect } = await import("metastore-kv");
    globalThis.metastore = connect();
  }
}
