import assert from "node:assert/strict";
import { load, usageError } from "../config-fixture.ts";

const sides = {
  client: {
    url: { "listen-client-urls": "https://127.0.0.1:1" },
    names: { cert: "cert-file", key: "key-file", auto: "auto-tls", ca: "trusted-ca-file" },
    further: { auth: "client-cert-auth", crl: "client-crl-file", hosts: "client-cert-allowed-hostname" },
  },
  peer: {
    url: { "initial-advertise-peer-urls": "https://127.0.0.1:1" },
    names: {
      cert: "peer-cert-file",
      key: "peer-key-file",
      auto: "peer-auto-tls",
      ca: "peer-trusted-ca-file",
    },
    further: { auth: "peer-client-cert-auth", crl: "peer-crl-file", hosts: "peer-cert-allowed-hostname" },
  },
} as const;

describe("Parsing the TLS flags", () => {
  for (const [side, { url, names, further }] of Object.entries(sides)) {
    const pair = { ...url, [names.cert]: "c", [names.key]: "k" };
    const read = (flags: Record<string, string | boolean>) => {
      const config = load({ flags });
      const tls = side === "client" ? config.tls : config.peers.tls;
      return { warnings: config.warnings.join(), ...(tls ?? assert.fail("TLS is not configured")) };
    };

    it(`requires client certificates if a trusted CA file or --${further.auth} is set, as etcd does`, () => {
      assert.equal(read(pair).rules.isClientCertRequired, false);
      assert.equal(read({ ...pair, [names.ca]: "ca" }).rules.isClientCertRequired, true);
      const withoutCa = read({ ...pair, [further.auth]: true });
      assert.equal(withoutCa.rules.isClientCertRequired, true);
      assert.match(withoutCa.warnings, new RegExp(`--${further.auth} without --${names.ca} accepts any`));
    });

    it(`rejects a CRL file or a list of allowed host names if the ${side} port does not require client certificates`, () => {
      for (const idle of [further.crl, further.hosts]) {
        assert.throws(
          () => read({ ...pair, [idle]: "x" }),
          usageError(new RegExp(`^--${idle} has no effect`)),
        );
        assert.equal(read({ ...pair, [names.ca]: "ca", [idle]: "x" }).rules.isClientCertRequired, true);
      }
    });

    it(`uses a self-signed certificate if --${names.auto} is set, and then rejects the flags for verifying certificates`, () => {
      const { files, rules } = read({ ...url, [names.auto]: true });
      assert.deepEqual(
        [files.pair, rules.isSelfSigned, rules.isClientCertRequired],
        [undefined, true, false],
      );
      for (const other of [names.ca, further.crl, further.hosts]) {
        const flags = { ...url, [names.auto]: true, [other]: "x" };
        assert.throws(
          () => read(flags),
          usageError(new RegExp(`^--${other} cannot be used with --${names.auto}`)),
        );
      }
      const both = { ...url, [names.auto]: true, [further.auth]: true };
      assert.throws(() => read(both), usageError(new RegExp(`^--${further.auth} cannot be used with`)));
      const given = read({ ...pair, [names.auto]: true });
      assert.equal(given.files.pair?.cert.path, "c");
      assert.match(given.warnings, new RegExp(`--${names.auto} is ignored because --${names.cert} is set`));
    });
  }

  it("restricts peer certificates by common name or by host name, but not by both", () => {
    const peer = {
      ...sides.peer.url,
      "peer-cert-file": "c",
      "peer-key-file": "k",
      "peer-trusted-ca-file": "ca",
    };
    const { tls } = load({ flags: { ...peer, "peer-cert-allowed-cn": "a,b" } }).peers;
    assert.deepEqual(tls?.rules.allowedNames, ["a", "b"]);
    const both = { ...peer, "peer-cert-allowed-cn": "a", "peer-cert-allowed-hostname": "b" };
    assert.throws(
      () => load({ flags: both }),
      usageError(/^--peer-cert-allowed-cn and --peer-cert-allowed-hostname/),
    );
  });

  it("requires --peer-client-cert-file and --peer-client-key-file together", () => {
    const peer = { ...sides.peer.url, "peer-cert-file": "c", "peer-key-file": "k" };
    const flags = { ...peer, "peer-client-cert-file": "c2", "peer-client-key-file": "k2" };
    assert.equal(load({ flags }).peers.tls?.files.diallingPair?.key.path, "k2");
    assert.throws(
      () => load({ flags: { ...peer, "peer-client-cert-file": "c2" } }),
      usageError(/^--peer-client-cert-file and --peer-client-key-file must be set together$/),
    );
  });

  it("reads the TLS versions and cipher suites, and rejects invalid combinations", () => {
    const flags = { ...sides.client.url, "cert-file": "c", "key-file": "k" };
    assert.deepEqual(
      [load({ flags }).tls?.rules.versionMin, load({ flags }).tls?.rules.versionMax],
      ["TLSv1.2", "TLSv1.3"],
    );
    const old = {
      ...flags,
      "tls-max-version": "TLS1.2",
      "cipher-suites": "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
    };
    assert.equal(load({ flags: old }).tls?.rules.versionMax, "TLSv1.2");
    assert.match(load({ flags: old }).tls?.rules.ciphers ?? "", /:ECDHE-RSA-CHACHA20-POLY1305$/);
    for (const [wrong, message] of [
      [{ "tls-min-version": "TLS1.1" }, /^--tls-min-version: unexpected TLS version "TLS1.1"/],
      [{ "tls-min-version": "TLS1.3", "tls-max-version": "TLS1.2" }, /^--tls-min-version is greater/],
      [{ "tls-min-version": "TLS1.3", "cipher-suites": "TLS_AES_128_GCM_SHA256" }, /^--cipher-suites cannot/],
      [
        { "cipher-suites": "TLS_RSA_WITH_RC4_128_SHA", "tls-max-version": "TLS1.2" },
        /^--cipher-suites lists no/,
      ],
    ] as const) {
      assert.throws(() => load({ flags: { ...flags, ...wrong } }), usageError(message));
    }
  });

  it("warns that --client-cert-auth has no effect without a server certificate", () => {
    const { tls, warnings } = load({ flags: { "client-cert-auth": true } });
    assert.equal(tls, undefined);
    assert.match(warnings.join(), /client certificates are not checked .* --cert-file is not set/);
  });
});
