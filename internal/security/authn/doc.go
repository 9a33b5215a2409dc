// Package authn protects public entry points, with or without a gateway. Chain authenticates callers. Trust accepts
// callers that a gateway on another host has authenticated. Origins implements CORS and rejects cross-origin requests
// from untrusted sites.
package authn
