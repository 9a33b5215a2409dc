// Package limit counts requests against limits, in one process. No window of a limit's length ever has more requests
// than the limit, wherever the window begins, and however many requests arrive at the same time.
//
// A bucket that is refilled evenly would not keep this promise. If it is full, and refilled while it is emptied, it
// allows twice as many. Here, each request is counted in the time slot in which it arrived, and no longer counts when
// that slot is a whole window old. The price is that it may count for up to one slot too long.
package limit
