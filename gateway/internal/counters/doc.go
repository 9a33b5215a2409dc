// Package counters counts the requests of shared rate limits in PostgreSQL, so that a limit holds across all gateways.
//
// Each key has one row with a fixed window, which begins with the key's first request and is measured by the database's
// clock. One statement counts a request and returns the result. If that statement fails or is slow, the gateway falls
// back to its local limit (ADR 124).
package counters
