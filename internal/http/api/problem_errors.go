package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// ProblemOf converts an error into the Problem that the caller sees. The Problem contains only text that was written
// for callers. Messages from servers, drivers and the operating system appear only in the log.
func ProblemOf(err error) *Problem {
	var problem *Problem
	var badSort *readstore.BadSortError
	var undecodable *readstore.EventError
	var indexErr readstore.IndexError
	var tooLarge *http.MaxBytesError
	var rebuilding *readstore.RebuildingError
	var denied *access.DeniedError
	var argument *readoptions.ArgumentError
	var search *reads.SearchError
	var failure *readoptions.Failure
	err = wire.OneCategory(readstore.Explain(err))
	switch {
	case errors.As(err, &problem):
		return problem
	case errors.As(err, &denied):
		return NewProblem(CodeDenied, denied.Detail)
	case errors.As(err, &argument):
		return Malformed(argument.Name, argument.Message)
	case errors.As(err, &search):
		return NewProblem(CodeMalformed, search.Message, event.FieldError{Field: "q", Message: search.Message})
	case errors.Is(err, reads.ErrNoOutcome):
		return NewProblem(CodeCommandNotFound, "The command is unknown, or its outcome is pending or expired.")
	case errors.As(err, &tooLarge):
		return TooLarge(tooLarge.Limit)
	case errors.As(err, &badSort):
		return Malformed("sort", badSort.Error())
	case errors.As(err, &rebuilding):
		detail := "The field " + rebuilding.Field + " cannot be used until the list is rebuilt. Try again later."
		return NewProblem(CodeUnavailable, detail).With("Retry-After", "5")
	case errors.Is(err, event.ErrNoTenant):
		return NewProblem(CodeNoTenant,
			"Your login has no tenant. A service sets its tenant in the header "+access.TenantHeader+".")
	case errors.Is(err, readstore.ErrBadCursor):
		return Malformed("cursor", "it does not belong to this query; leave it out to start from the beginning")
	case errors.As(err, &failure) && errors.Is(failure.Category, readoptions.ErrBehind):
		return NewProblem(CodeBehind, failure.Detail).With("Retry-After", "1")
	case errors.Is(err, readoptions.ErrBehind):
		return NewProblem(CodeBehind, "The read model did not reach the requested positions in time.").
			With("Retry-After", "1")
	case errors.Is(err, readoptions.ErrNotYet):
		return NewProblem(CodeNotYet, "The aggregate exists, but not at that version or time.")
	case errors.Is(err, event.ErrNotFound):
		return NewProblem(CodeNotFound, "Nothing has that ID.")
	case errors.As(err, &undecodable) && !undecodable.IsTooNew(): // Explain has made a Failure of the others.
		return NewProblem(CodeUndecodable,
			fmt.Sprintf("This version of the server cannot read event %d of the stream, of type %s.",
				undecodable.Version, undecodable.Type))
	case errors.Is(err, event.ErrCorrupt):
		return NewProblem(CodeIncomplete,
			"Events of the stream are missing from the history; an operator must look into it.")
	case errors.As(err, &failure):
		return problemOfFailure(failure)
	case errors.As(err, &indexErr):
		return Unavailable(indexErr.Error())
	case IsUnavailable(err):
		return Unavailable(readstore.Reason(err) + " Nothing was changed.")
	}

	return InternalError()
}

// problemOfFailure returns the problem for a failure of a server. It has Retry-After only if a retry can succeed.
func problemOfFailure(failure *readoptions.Failure) *Problem {
	switch {
	case errors.Is(failure.Category, readoptions.ErrTimeout):
		return NewProblem(CodeQueryTimeout, failure.Detail)
	case errors.Is(failure.Category, event.ErrInvalid):
		return NewProblem(CodeQueryTooLarge, failure.Detail+" Select less.")
	case errors.Is(failure.Category, event.ErrConfig):
		return NewProblem(CodeMisconfigured, failure.Detail+" An operator must correct the configuration.")
	default:
		return Unavailable(failure.Detail)
	}
}

// IsUnavailable reports whether err is caused by an unavailable server, a timeout or a cancellation.
func IsUnavailable(err error) bool {
	return errors.Is(err, event.ErrUnavailable) ||
		errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, context.Canceled)
}

// Unreadable returns the 400 for a body that the codec cannot decode. The codec's messages are written for callers.
func Unreadable(err error) *Problem {
	text := strings.TrimPrefix(err.Error(), event.ErrMalformed.Error()+": ")
	problem := NewProblem(CodeMalformed, text)
	// The codec reports an unknown field only in the text of its error.
	if _, rest, ok := strings.Cut(text, `unknown field "`); ok {
		if field, _, ok := strings.Cut(rest, `"`); ok {
			problem.Errors = []event.FieldError{{Field: field, Message: "there is no such field"}}
		}
	}

	return problem
}

// TooLarge returns the 413 for a body that exceeds a limit in bytes.
func TooLarge(limit int64) *Problem {
	return NewProblem(CodeTooLarge, fmt.Sprintf("The body is larger than the limit of %d bytes.", limit))
}
