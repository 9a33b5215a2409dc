// Package scheduler runs the occurrences of schedules, in one process at a time.
//
// Each schedule is a row in PostgreSQL. The row records the time until which all occurrences are done. It does not
// record the cron expression, so releases with different expressions can share it. Every process repeats these steps:
//
//  1. Poll. Read the row. If an occurrence is due, and no other process has a lease, take the lease.
//  2. Run. Call the application's function, and renew the lease until the function returns. If the lease cannot be
//     renewed, cancel the function's context well before the lease expires.
//  3. Finish. Record the success or the failure, and release the lease.
//
// state.go contains the transitions, which are pure. store.go applies a transition by compare-and-swap, so that no lock
// or transaction stays open (ADR 39). An occurrence is due when the clocks of both the process and the database have
// reached it (ADR 26). Leases follow the database's clock alone, on which all processes agree. journal.go keeps a copy
// of the progress in Kafka.
package scheduler
