import assert from "node:assert/strict";
import type { ByteString } from "../../../src/lib/bytes.ts";
import { hasDeletionTimestamp } from "../../../src/undo/kubernetes/namespace-value.ts";

// kube-apiserver 1.34.3 stored these values after `kubectl create`, `kubectl annotate` and `kubectl delete`.
const ACTIVE = atob(
  "azhzAAoPCgJ2MRIJTmFtZXNwYWNlEoACCuUBCgRzaG9wEgAaACIAKiRlOGFlZTdkYi04NDU5LTQ4N2UtOWJhYy05Y2FiOTI4NzI2" +
    "YjUyADgAQggIw73c2QYQAFojChtrdWJlcm5ldGVzLmlvL21ldGFkYXRhLm5hbWUSBHNob3CKAX0KDmt1YmVjdGwtY3JlYXRlEgZV" +
    "cGRhdGUaAnYxIggIwr3c2QYQADIIRmllbGRzVjE6SQpHeyJmOm1ldGFkYXRhIjp7ImY6bGFiZWxzIjp7Ii4iOnt9LCJmOmt1YmVy" +
    "bmV0ZXMuaW8vbWV0YWRhdGEubmFtZSI6e319fX1CABIMCgprdWJlcm5ldGVzGggKBkFjdGl2ZRoAIgA=",
);
const ANNOTATED = atob(
  "azhzAAoPCgJ2MRIJTmFtZXNwYWNlEqgDCo0DCgRzaG9wEgAaACIAKiRlOGFlZTdkYi04NDU5LTQ4N2UtOWJhYy05Y2FiOTI4NzI2" +
    "YjUyADgAQggIw73c2QYQAFojChtrdWJlcm5ldGVzLmlvL21ldGFkYXRhLm5hbWUSBHNob3BiKQoRZGVsZXRpb25UaW1lc3RhbXAS" +
    "FDIwMjctMDEtMDFUMDA6MDA6MDBaigF9Cg5rdWJlY3RsLWNyZWF0ZRIGVXBkYXRlGgJ2MSIICMK93NkGEAAyCEZpZWxkc1YxOkkK" +
    "R3siZjptZXRhZGF0YSI6eyJmOmxhYmVscyI6eyIuIjp7fSwiZjprdWJlcm5ldGVzLmlvL21ldGFkYXRhLm5hbWUiOnt9fX19QgCK" +
    "AXoKEGt1YmVjdGwtYW5ub3RhdGUSBlVwZGF0ZRoCdjEiCAjFvdzZBhAAMghGaWVsZHNWMTpECkJ7ImY6bWV0YWRhdGEiOnsiZjph" +
    "bm5vdGF0aW9ucyI6eyIuIjp7fSwiZjpkZWxldGlvblRpbWVzdGFtcCI6e319fX1CABIMCgprdWJlcm5ldGVzGggKBkFjdGl2ZRoA" +
    "IgA=",
);
const TERMINATING = atob(
  "azhzAAoPCgJ2MRIJTmFtZXNwYWNlErcDCpcDCgRzaG9wEgAaACIAKiRlOGFlZTdkYi04NDU5LTQ4N2UtOWJhYy05Y2FiOTI4NzI2" +
    "YjUyADgAQggIw73c2QYQAEoICMa93NkGEABaIwoba3ViZXJuZXRlcy5pby9tZXRhZGF0YS5uYW1lEgRzaG9wYikKEWRlbGV0aW9u" +
    "VGltZXN0YW1wEhQyMDI3LTAxLTAxVDAwOjAwOjAwWooBfQoOa3ViZWN0bC1jcmVhdGUSBlVwZGF0ZRoCdjEiCAjCvdzZBhAAMghG" +
    "aWVsZHNWMTpJCkd7ImY6bWV0YWRhdGEiOnsiZjpsYWJlbHMiOnsiLiI6e30sImY6a3ViZXJuZXRlcy5pby9tZXRhZGF0YS5uYW1l" +
    "Ijp7fX19fUIAigF6ChBrdWJlY3RsLWFubm90YXRlEgZVcGRhdGUaAnYxIggIxb3c2QYQADIIRmllbGRzVjE6RApCeyJmOm1ldGFk" +
    "YXRhIjp7ImY6YW5ub3RhdGlvbnMiOnsiLiI6e30sImY6ZGVsZXRpb25UaW1lc3RhbXAiOnt9fX19QgASDAoKa3ViZXJuZXRlcxoN" +
    "CgtUZXJtaW5hdGluZxoAIgA=",
);

describe("hasDeletionTimestamp", () => {
  const rows: [description: string, value: string, result: boolean | undefined][] = [
    ["an active namespace", ACTIVE, false],
    ["an annotation named deletionTimestamp", ANNOTATED, false],
    ["a terminating namespace", TERMINATING, true],
    ["JSON without the field", '{"metadata":{"annotations":{"deletionTimestamp":"x"}}}', false],
    ["JSON with null", '{"metadata":{"deletionTimestamp":null}}', false],
    ["JSON with the field", '{"metadata":{"deletionTimestamp":"2027-01-01T00:00:00Z"}}\n', true],
    ["an encrypted value", "k8s:enc:aescbc:v1:key:\x12\x00", undefined],
    ["a truncated value", TERMINATING.slice(0, 100), undefined],
    ["the value of another application", "42", undefined],
  ];
  for (const [description, value, result] of rows)
    it(`returns ${result} for ${description}`, () =>
      assert.equal(hasDeletionTimestamp(value as ByteString), result));
});
