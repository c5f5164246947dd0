/**
 * Returns grpc-go's error text for a path that has no handler: a malformed name, an unknown service or an
 * unknown method.
 */
export function unknownPathText(path: string, services: ReadonlySet<string>): string {
  const slash = path.lastIndexOf("/");
  if (path.charCodeAt(0) !== 0x2f || slash <= 0) return `malformed method name: ${JSON.stringify(path)}`;
  const service = path.slice(1, slash);
  return services.has(service)
    ? `unknown method ${path.slice(slash + 1)} for service ${service}`
    : `unknown service ${service}`;
}
