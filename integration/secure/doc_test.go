//go:build full

// Package secure runs cqrsflow against servers that require TLS and a login.
package secure
