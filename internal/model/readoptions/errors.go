package readoptions

import "errors"

// The errors that package query exports and documents.
var (
	// ErrDenied means that no policy permits a query.
	ErrDenied = errors.New("permission denied")
	// ErrBehind means that a read model did not reach the requested positions in time.
	ErrBehind = errors.New("projection behind")
	// ErrTimeout means that a query has exceeded a time limit.
	ErrTimeout = errors.New("query timed out")
	// ErrNotYet means that a stream exists, but not at the requested version or time.
	ErrNotYet = errors.New("the stream had not reached that version or time")
)
