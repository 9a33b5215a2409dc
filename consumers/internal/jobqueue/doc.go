// Package jobqueue stores the jobs of subscribers and inbound topics in one table of PostgreSQL, and attempts them
// (ADR 65). Package jobs has the rules, and package postgres the migrations.
//
// The jobs are divided into shards: a partition of a subscriber, or a whole inbound topic. The owner of a shard adds
// jobs in the transaction that stores its progress (shard.go). Its dispatcher repeats one step: it stores the results
// of calls, and starts calls for the jobs that are due (dispatcher.go, exchange.go). Operators change jobs only by
// recording operations, of which the table is a projection (sync.go).
//
// # Invariants
//
//   - Every transaction that changes jobs holds the advisory lock of their shard. An owner locks its progress first.
//   - Only the first waiting job of an order key has is_next, and only such a job is attempted. An event does not have
//     is_next while an earlier event of its stream is dead. A dead record holds nothing back.
//   - Triggers maintain is_blocked, which marks the events behind a dead event, and the table job_counts.
//   - A job is throttled only while its retry key is failing (keys.go). The search for due jobs need not read it then.
//   - No call starts while the table lacks an operation whose author has got a response.
//   - A dropped job is never deleted, so its input never gets another job.
//   - A row of finished_jobs is added only by the statement that deletes a subscriber's job because it is done
//     (finished.go). No decision depends on that table, so it may lose any row.
//
// Finished jobs have their own table, because they would slow down the search for due jobs. Its rows have no event data
// and no retry key, and it is not backed up. A row for each attempt would add a write before each call, and would still
// not prove what the other system has done. A permanent record of an effect belongs in an event.
//
// A redo or a seek keeps the earlier rows of finished jobs, and adds a row that is marked as a repetition. Interrupted
// calls are not counted as attempts, and consumers.Continue restarts the count.
//
// A retry key fails only if its failures outnumber its earlier successes, of which at most 100 are counted, and which
// are forgotten after five minutes without a success. That protects a busy key: its calls run concurrently, and calls
// that time out end later than those that succeed, so a few failures can end in a row although the other system works.
// The pause between two retries of a failing key is at most a minute.
package jobqueue
