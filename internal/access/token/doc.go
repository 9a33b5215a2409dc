// Package token creates and verifies users' tokens. Access tokens are short-lived JWTs that are signed with Ed25519 and
// can be verified with the public keys (RFC 9068, RFC 8725). Refresh tokens are opaque, and only their hashes are
// stored. The verifier also accepts access tokens from OpenID Connect providers.
//
// A client sends the same access token with each request, and verifying its signature costs more than reading a row. So
// a verifier remembers up to 10,000 accepted tokens by their SHA-256, which takes about 6 MB. It still compares the
// time with the token's expiry, and asks for the current key with the token's key ID, so a token whose key was removed
// is rejected at once. Rejected tokens are not remembered.
package token
