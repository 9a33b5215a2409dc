// Package token creates and verifies users' tokens. Access tokens are short-lived JWTs that are signed with Ed25519 and
// can be verified with the public keys (RFC 9068, RFC 8725). Refresh tokens are opaque, and only their hashes are
// stored. The verifier also accepts access tokens from OpenID Connect providers.
package token
