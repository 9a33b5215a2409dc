package producer

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

// These codes are declared twice, so that the documentation of this package shows their values.
func TestCodesMatchTheEngine(t *testing.T) {
	for public, engine := range map[string]string{
		CodeInvalid:             aggregates.CodeInvalid,
		CodeInvalidDataSubject:  personal.CodeInvalidSubject,
		CodeNotUnique:           aggregates.CodeNotUnique,
		CodeOutsideBoundary:     aggregates.CodeOutsideBoundary,
		CodeTransactionTooLarge: aggregates.CodeTransactionTooLarge,
	} {
		if public != engine {
			t.Errorf("producer declares the code %q, but the engine uses %q", public, engine)
		}
	}
}
