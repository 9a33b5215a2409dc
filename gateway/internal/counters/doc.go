// Package counters counts the requests of shared rate limits in PostgreSQL, so that a limit holds across all gateways.
//
// Each key has one row with a fixed window, which begins with the key's first request and is measured by the database's
// clock. One statement counts a request and returns the result. If that statement fails or is slow, the gateway falls
// back to its local limit, because rejecting requests would make every limited route depend on the database.
//
// # Reasons
//
//   - Windows that are aligned with the clock would release all callers at the same moment. With either kind of fixed
//     window, a caller can send up to twice the limit around its end, if the requests reach different gateways.
//   - A gateway checks its local limit first, and remembers a rejection until the window ends. So a flood from one
//     caller causes about as many statements as the limit allows requests.
//   - The table is unlogged, so a request does not wait for the disk, and a crash resets the counters. Its keys are
//     HMACs, so addresses and user IDs reach neither the table nor the WAL, and an erasure has nothing to do here.
//   - The table has its own schema, so that the gateway needs no write access to the accounts. A gateway creates it
//     only if it is missing, because gateways can be the only users of a database. Only gateways with a shared limit
//     delete expired counters.
//   - Of the built-in limits, only "guesses" and "accounts" are shared. The others protect the capacity of the servers,
//     which grows with the replicas, and a statement would cost about as much as the requests that they limit.
//
// Redis would be another server to operate. Dividing a limit by the number of replicas rejects too early if a caller's
// connection stays with one gateway, and synchronizing the counts periodically lets a burst exceed the limit.
package counters
