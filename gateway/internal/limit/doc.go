// Package limit enforces rate limits within one process. No window of a limit's length contains more requests than the
// limit, wherever the window begins, and however many requests arrive at the same time.
//
// A token bucket does not give this guarantee: a full bucket that is refilled while it is emptied allows twice as many
// requests. Instead, each request is counted in the time slot in which it arrived, until that slot is a whole window
// old. As a consequence, a request may count for up to one slot too long.
package limit
