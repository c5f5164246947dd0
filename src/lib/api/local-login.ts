/** The header of a local login, which the server and the client library share. See src/server/api/DESIGN.md. */

/** The gRPC metadata key with which a client asks a member without a leader to check its password anyway. */
export const localLoginHeader = "metastore-local-login";
