// Package readstore reads what the projections have written: rows of the SQL read models, the history of streams, and
// how far each read model is. It does not depend on any aggregate. Rows have types of their own, and past states are
// folded with the aggregate's registered decider.
//
// A read model lags behind the log. To read their own writes, callers pass the positions from the answers to their
// commands to Waiter.Wait, which returns once the read model has applied them.
package readstore
