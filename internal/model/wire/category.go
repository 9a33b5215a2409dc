package wire

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// The error categories that never reach an application. Package event has the others.
var (
	// ErrForeign means that a record was not written by cqrsflow. Such records are skipped and counted.
	ErrForeign = errors.New("foreign record")
	// ErrFenced means that another process has taken over the work. Nothing was acknowledged.
	ErrFenced = errors.New("fenced")
	// ErrUnknownField means that an event or a state has a field or an enum value of another release. As for an unknown
	// type, its reader waits for a release that understands the whole message.
	ErrUnknownField = fmt.Errorf("%w: another release has written", event.ErrUnknownType)
)

var categories = []error{
	event.ErrInvalid, event.ErrMalformed, event.ErrUnknownType, event.ErrUndecodable, ErrForeign, event.ErrNotFound,
	event.ErrUnavailable, event.ErrOutcomeUnknown, ErrFenced, event.ErrCorrupt, event.ErrInternal, event.ErrConfig,
}

// OneCategory returns an error that matches only the outermost category in err, such as [event.ErrUnavailable]. Use it
// when an error wraps a cause of a different category, so that callers do not react to the wrong category.
//
// The result has the same text as err. errors.Is and errors.As still find the causes of err, except for the other
// categories and the error variables that wrap them, such as [event.ErrNoTenant]. If err is nil or has at most one
// category, OneCategory returns it unchanged.
func OneCategory(err error) error {
	first := firstCategory(err)
	for _, other := range categories {
		if !errors.Is(other, first) && errors.Is(err, other) {
			return &categorized{err: err, category: first}
		}
	}

	return err
}

// firstCategory returns the first category in a depth-first walk of err, or nil.
func firstCategory(err error) error {
	if slices.Contains(categories, err) {
		return err
	}

	switch err := err.(type) { //nolint:errorlint // this function walks the tree itself, one level at a time
	case *categorized:
		return err.category
	case interface{ Unwrap() error }:
		return firstCategory(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range err.Unwrap() {
			if category := firstCategory(cause); category != nil {
				return category
			}
		}
	}

	return nil
}

// categorized is an error that is restricted to one category. It deliberately has no Unwrap method, because errors.Is
// would use it to find the other categories.
type categorized struct{ err, category error }

func (c *categorized) Error() string      { return c.err.Error() }
func (c *categorized) As(target any) bool { return errors.As(c.err, target) }

func (c *categorized) Is(target error) bool {
	if category := firstCategory(target); category != nil && category != c.category {
		return false
	}

	return errors.Is(c.err, target)
}

// SafeToRetry reports whether the operation that returned err might succeed if it is repeated unchanged. This is true
// for [event.ErrUnavailable], unless the error was caused by a canceled or expired context.
func SafeToRetry(err error) bool {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return false
	}

	return errors.Is(err, event.ErrUnavailable)
}
