//! The keys for authentication, authorisation, encryption and auditing. Each entry ends with the
//! key's default and its description for `docs/configuration.md`.

use super::Reads;
use super::topic::{Topic, bare_property, file_only, property};

pub(super) const SECURITY: Topic = Topic {
    title: "Security",
    keys: &[
        property(
            "skipACL",
            Reads::Yes,
            "no",
            "`yes` disables all ACL checks.",
        ),
        property(
            "enforce.auth.enabled",
            Reads::True,
            "false",
            "Require clients to authenticate with one of `enforce.auth.schemes` before any request.",
        ),
        property(
            "enforce.auth.schemes",
            Reads::Text,
            "none",
            "Comma-separated list of `sasl`, `x509` and `digest`. Note that `digest` accepts any name and \
                 password.",
        ),
        property(
            "sessionRequireClientSASLAuth",
            Reads::True,
            "false",
            "Shorthand for `enforce.auth.enabled=true` with `enforce.auth.schemes=sasl`.",
        ),
        property(
            "DigestAuthenticationProvider.enabled",
            Reads::True,
            "true",
            "Allow the `digest` scheme.",
        ),
        property(
            "DigestAuthenticationProvider.digestAlg",
            Reads::Strictly,
            "SHA1",
            "Hash algorithm of the `digest` scheme. ACLs store these hashes, so use the same one on all \
                 servers.",
        ),
        property(
            "DigestAuthenticationProvider.superDigest",
            Reads::Strictly,
            "none",
            "Digest of the [super user](security.md#super-user): `super:` followed by the base64 hash of \
                 `super:PASSWORD`.",
        ),
        property(
            "vivarium.sessionSecretsFile",
            Reads::Strictly,
            "none",
            "File of secrets, one per line, for [sessions without a random password](security.md#older-sessions).",
        ),
        property(
            "authProvider.*",
            Reads::Strictly,
            "none",
            "Class name of one of Apache's providers. `…SASLAuthenticationProvider` enables SASL, \
                 `…EnsembleAuthenticationProvider` the `ensemble` scheme, and `…X509AuthenticationProvider` \
                 `x509` ACLs even without a TLS port. `digest` and `ip` are built in.",
        ),
        bare_property(
            "java.security.auth.login.config",
            Reads::Strictly,
            "none",
            "JAAS file. In the section named by `sasl.serverconfig`, `DigestLoginModule` defines SASL users \
                 (`user_NAME=\"PASSWORD\"`) and `Krb5LoginModule` the server's Kerberos `keyTab` and `principal`.",
        ),
        property(
            "sasl.serverconfig",
            Reads::Strictly,
            "Server",
            "JAAS section used to authenticate clients.",
        ),
        property(
            "superUser",
            Reads::Text,
            "none",
            "SASL user with super user rights.",
        ),
        property(
            "superUser.*",
            Reads::Text,
            "none",
            "Additional SASL super users; the suffix is arbitrary.",
        ),
        property(
            "SASLAuthenticationProvider.superPassword",
            Reads::Text,
            "none",
            "Password of the SASL user `super`. Overrides the JAAS file.",
        ),
        property(
            "allowSaslFailedClients",
            Reads::True,
            "false",
            "Keep a client connected, unauthenticated, if its SASL authentication fails.",
        ),
        property(
            "letAnySaslUserDoX",
            Reads::Text,
            "none",
            "ACL entries for this ID apply to every SASL user.",
        ),
        property(
            "kerberos.removeHostFromPrincipal",
            Reads::True,
            "false",
            "Map `name/host@REALM` to `name@REALM`. Principals of other realms are not mapped.",
        ),
        property(
            "kerberos.removeRealmFromPrincipal",
            Reads::True,
            "false",
            "Map `name/host@REALM` to `name/host`. Principals of other realms are not mapped.",
        ),
        property(
            "ensembleAuthName",
            Reads::Text,
            "none",
            "Comma-separated names of this ensemble. A client that expects another name is disconnected.",
        ),
    ],
};

pub(super) const QUORUM_AUTH: Topic = Topic {
    title: "Quorum authentication",
    keys: &[
        file_only(
            "quorum.auth.enableSasl",
            "false",
            "Enable SASL between servers, with passwords or Kerberos keys from the JAAS file.",
        ),
        file_only(
            "quorum.auth.learnerRequireSasl",
            "false",
            "Authenticate on every outgoing connection to another server.",
        ),
        file_only(
            "quorum.auth.serverRequireSasl",
            "false",
            "Reject servers that do not authenticate. For a running ensemble, follow the [rolling \
                 procedure](security.md#quorum-authentication).",
        ),
        file_only(
            "quorum.auth.server.saslLoginContext",
            "QuorumServer",
            "JAAS section for incoming connections: `user_NAME=\"PASSWORD\"` entries, or a `Krb5LoginModule` \
                 with `keyTab` and `principal`. The host in a peer's principal must appear in a `server.N` line.",
        ),
        file_only(
            "quorum.auth.learner.saslLoginContext",
            "QuorumLearner",
            "JAAS section for outgoing connections: `username` and `password`, or a `Krb5LoginModule` with \
                 `principal` and either `keyTab` or `useTicketCache=true`.",
        ),
        file_only(
            "quorum.auth.kerberos.servicePrincipal",
            "zkquorum/localhost",
            "Service principal of the other servers. `_HOST` expands to the host in the peer's `server.N` line.",
        ),
    ],
};

pub(super) const TLS: Topic = Topic {
    title: "TLS",
    keys: &[
        file_only(
            "secureClientPort",
            "none",
            "TLS-only client port. Makes `clientPort` optional.",
        ),
        file_only(
            "secureClientPortAddress",
            "all addresses",
            "Address that `secureClientPort` binds to. Empty means loopback.",
        ),
        property(
            "client.portUnification",
            Reads::True,
            "false",
            "Accept both TLS and plaintext on `clientPort`.",
        ),
        file_only(
            "sslQuorum",
            "false",
            "Use TLS between servers and reject plaintext.",
        ),
        file_only(
            "portUnification",
            "false",
            "Accept both TLS and plaintext on the quorum and election ports, to [enable TLS without \
                 downtime](security.md#enabling-tls-between-running-servers).",
        ),
        property(
            "fips-mode",
            Reads::True,
            "true",
            "`false` makes `ssl.quorum.hostnameVerification` default to `true`. DIGEST-MD5 works with either \
                 value.",
        ),
        property(
            "ssl.keyStore.*",
            Reads::Strictly,
            "none",
            "Certificate and private key for the client port: `location`, `password` or `passwordPath`, and \
                 `type` (`JKS`, `PKCS12` or `PEM`; by default the file extension). Changed files are reloaded \
                 within seconds.",
        ),
        property(
            "ssl.trustStore.*",
            Reads::Strictly,
            "none",
            "Trusted CAs and individual certificates, with the same subkeys. Without a trust store, every \
                 client certificate is rejected.",
        ),
        property(
            "ssl.clientAuth",
            Reads::Strictly,
            "need",
            "Whether a client certificate is required (`need`), optional (`want`) or not requested (`none`). \
                 Its subject is the client's `x509` identity.",
        ),
        property(
            "X509AuthenticationProvider.superUser",
            Reads::Text,
            "none",
            "Certificate subject with super user rights, such as `CN=admin,O=Example`.",
        ),
        property(
            "ssl.protocol",
            Reads::Strictly,
            "TLSv1.3 and TLSv1.2",
            "`TLSv1.2` or `TLSv1.3` allows only that version; `TLS` allows both.",
        ),
        property(
            "ssl.enabledProtocols",
            Reads::Strictly,
            "TLSv1.3,TLSv1.2",
            "Comma-separated TLS versions.",
        ),
        property(
            "ssl.ciphersuites",
            Reads::Strictly,
            "all supported",
            "Comma-separated cipher suites.",
        ),
        property(
            "ssl.clientHostnameVerification",
            Reads::True,
            "false",
            "Require a client's certificate to match the address it connects from.",
        ),
        property(
            "ssl.allowReverseDnsLookup",
            Reads::Strictly,
            "false",
            "Let `ssl.clientHostnameVerification` also accept a certificate for the DNS name of the \
             client's address.",
        ),
        property(
            "ssl.hostnameVerification",
            Reads::True,
            "true",
            "Only applies between servers, as `ssl.quorum.hostnameVerification`.",
        ),
        property(
            "ssl.crl",
            Reads::True,
            "false",
            "Check certificate revocation. Requires `ssl.crl.location`.",
        ),
        property(
            "ssl.crl.location",
            Reads::Strictly,
            "none",
            "File of certificate revocation lists, PEM or DER. Vivarium only.",
        ),
        property(
            "ssl.quorum.*",
            Reads::Strictly,
            "mostly as for `ssl.*`",
            "The same settings for connections between servers. Without a trust store, the system CAs are \
                 trusted, and hosts [must be checked](security.md#key-and-trust-stores). \
                 `ssl.quorum.hostnameVerification=true` checks hosts in both directions; if it is \
                 unset, a dialling server is checked when this server's own certificate names a member's host. \
                 `ssl.quorum.allowReverseDnsLookup` is true by default. With `false`, only the hosts of \
                 `server.N` lines are resolved, and a certificate must name such a host or its address.",
        ),
    ],
};

pub(super) const AUDIT: Topic = Topic {
    title: "Audit log",
    keys: &[
        property(
            "audit.enable",
            Reads::True,
            "false",
            "Log every change that this server's clients request, with user, address and result.",
        ),
        property(
            "audit.file",
            Reads::Text,
            "standard error",
            "Audit log file. Unless it is a link, pipe or device, it is rotated at 10 MiB, keeping `FILE.1` to `FILE.10`.",
        ),
        property(
            "audit.format",
            Reads::Strictly,
            "text",
            "`text` (Apache's format) or `json` (one object per line).",
        ),
    ],
};
