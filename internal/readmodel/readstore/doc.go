// Package readstore reads the data that projections have written: the rows of SQL read models, the history of streams,
// and the progress of each read model. It does not depend on any aggregate. Rows have generic types, and past states
// are folded with the aggregate's registered decider.
//
// A read model lags behind the log. To read their own writes, callers pass the positions from the responses to their
// commands to Waiter.Wait, which returns once the read model has applied these positions.
//
// One statement reads the rows, the total and the facets of a list, so they agree without a transaction. A simpler
// statement is tried first, and its result shows whether it was sufficient. No result is cached.
package readstore
