package versioncheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
)

// Go iterates over a map with two keys in the same order seven times out of eight, so few repetitions would miss a
// dependency on that order.
const (
	maxRepetitions = 200
	repetitionTime = 2 * time.Second
)

// unrepeatable is the reason for leaving out a value that depends on a clock or on chance.
const unrepeatable = "this release computes different values from the same events each time"

// field is a field of the documents that depend on a version number.
type field struct {
	number number
	name   string
}

// candidate is a stream or a document whose stored fields may differ from the computed ones.
type candidate struct {
	number number
	// name identifies it in an example. hidesValues is true if the values can be personal data.
	name             string
	hidesValues      bool
	stored, computed document
	// recompute computes the document again.
	recompute func() (document, error)
}

// examine refuses the release if a field differs that the program computes in the same way each time, and reports
// whether it has done so.
func (f *findings) examine(ctx context.Context, c candidate) (bool, error) {
	differing := c.stored.differences(c.computed)
	unknown := slices.DeleteFunc(slices.Clone(differing), func(name string) bool {
		_, isKnown := f.isRepeatable[field{c.number, name}]
		return isKnown
	})
	repeatable, err := c.repeatableOf(ctx, unknown)
	if err != nil {
		return false, err
	}

	for _, name := range unknown {
		f.isRepeatable[field{c.number, name}] = slices.Contains(repeatable, name)
		if !slices.Contains(repeatable, name) {
			f.note(describeField(name), unrepeatable)
		}
	}

	differing = slices.DeleteFunc(differing, func(name string) bool { return !f.isRepeatable[field{c.number, name}] })
	if len(differing) > 0 {
		f.refuse(c.number, c.describe(differing))
	}

	return len(differing) > 0, nil
}

// repeatableOf returns those of the fields that get the same value again and again.
func (c candidate) repeatableOf(ctx context.Context, names []string) ([]string, error) {
	if len(names) == 0 {
		return nil, nil
	}
	if err := backoff.Sleep(ctx, postgres.ClockPause); err != nil {
		return nil, err
	}

	names = slices.Clone(names)
	began := time.Now()
	for range maxRepetitions {
		again, err := c.recompute()
		if err != nil {
			return nil, err
		}

		names = slices.DeleteFunc(names, func(name string) bool { return again[name] != c.computed[name] })
		if len(names) == 0 || time.Since(began) > repetitionTime {
			break
		}
	}

	return names, nil
}

// describe returns the example for some differing fields.
func (c candidate) describe(names []string) string {
	var parts []string
	for _, name := range names {
		part := describeField(name)
		if !c.hidesValues {
			stored, computed := textdiff.Excerpts(cmp.Or(c.stored[name], "null"), cmp.Or(c.computed[name], "null"))
			stored, computed = textdiff.Escape(stored, computed)
			part += fmt.Sprintf(" %s → %s", stored, computed)
		}

		parts = append(parts, part)
	}

	return c.name + ": " + strings.Join(parts, ", ")
}
