// Package auth is what every public entry point needs, with or without a gateway: it authenticates callers (Chain),
// accepts those that a gateway on another host has authenticated (Trust), and keeps pages of other sites out (Origins,
// CORS).
package auth
