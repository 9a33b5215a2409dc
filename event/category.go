package event

import (
	"errors"
	"slices"
)

var categories = []error{
	ErrInvalid, ErrMalformed, ErrUnknownType, ErrUndecodable, ErrForeign, ErrNotFound,
	ErrUnavailable, ErrOutcomeUnknown, ErrFenced, ErrCorrupt, ErrConfig,
}

// OneCategory returns an error that matches only the first, outermost category in err. Its text and its other causes
// stay the same for errors.Is and errors.As, except that errors.Is no longer finds sentinels of other categories, such
// as ErrNoTenant. An error with at most one category, or nil, is returned unchanged.
func OneCategory(err error) error {
	first := firstCategory(err)
	for _, other := range categories {
		if !errors.Is(other, first) && errors.Is(err, other) {
			return &categorized{err: err, category: first}
		}
	}

	return err
}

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

// categorized has no Unwrap, through which errors.Is would find the other categories.
type categorized struct{ err, category error }

func (c *categorized) Error() string      { return c.err.Error() }
func (c *categorized) As(target any) bool { return errors.As(c.err, target) }

func (c *categorized) Is(target error) bool {
	if category := firstCategory(target); category != nil && category != c.category {
		return false
	}

	return errors.Is(c.err, target)
}
