package readoptions

import (
	"errors"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// Failure is a failed read whose cause is known. The clients of PostgreSQL and Elasticsearch mark every failure of a
// server with event.ErrUnavailable, because a consumer must wait in each case. The caller of a query needs to know
// more, so a Failure replaces that category.
type Failure struct {
	// Category tells the caller what to do:
	//   - event.ErrUnavailable: repeat the query later.
	//   - ErrBehind: repeat the query when the read model is complete.
	//   - ErrTimeout: the query was too slow, and will probably be too slow again.
	//   - event.ErrInvalid: the query exceeds a limit of the server, and must select less.
	//   - event.ErrConfig: an operator must correct a credential, a privilege or a certificate.
	Category error
	// Detail is a sentence for the caller. It contains no address, no name and no text of a server.
	Detail string
	// Cause is the original error, which only operators may see. Required.
	Cause error
}

// Error returns the category and the cause, without the category that it replaces.
func (f *Failure) Error() string {
	return f.Category.Error() + ": " + strings.ReplaceAll(f.Cause.Error(), event.ErrUnavailable.Error()+": ", "")
}

// Unwrap returns the category.
func (f *Failure) Unwrap() error { return f.Category }

// Is searches the cause for any error but the category that was replaced.
func (f *Failure) Is(target error) bool {
	return target != event.ErrUnavailable && errors.Is(f.Cause, target)
}

// As searches the cause.
func (f *Failure) As(target any) bool { return errors.As(f.Cause, target) }
