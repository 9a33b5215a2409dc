// Package token creates and verifies users' tokens. Access tokens are short-lived JWTs, signed with Ed25519, that
// anybody with the public keys can verify (RFC 9068, RFC 8725). Refresh tokens are opaque, and only their hashes are
// stored. The verifier also accepts the access tokens of other issuers, the providers of OpenID Connect.
package token
