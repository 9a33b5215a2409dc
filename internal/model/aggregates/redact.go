package aggregates

import (
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// Redact prepares an error of code that has seen the type's commands, events or states for a log or a dead letter,
// which no erasure reaches. If the type has personal fields, the result wraps err, and its message has no quoted
// values. Otherwise, and for nil, Redact returns err.
func (t *Type) Redact(err error) error {
	if err == nil || !t.Personal {
		return err
	}

	return &redactedError{err}
}

type redactedError struct{ err error }

func (r *redactedError) Error() string { return usercode.Redact(personal.Redact(r.err.Error())) }
func (r *redactedError) Unwrap() error { return r.err }
