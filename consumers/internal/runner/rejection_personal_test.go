package runner

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

func TestDeadLetterQuotesNoPersonalData(t *testing.T) {
	cause := errors.New(`parsing time "Quirinal": ` +
		`ERROR: invalid input syntax for type integer: "Quirinal" (SQLSTATE 22P02)`)
	for name, isPersonal := range map[string]bool{"personal log": true, "other log": false} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			w := &worker{
				reader: &reader{aggregate: &aggregates.Type{Personal: isPersonal}},
				log:    slog.New(slog.NewTextHandler(&log, nil)),
			}
			w.newlyBlocked = map[event.StreamKey]int64{}
			w.removals = map[event.StreamKey][]int64{}
			w.batch.Events = []event.Recorded{{Envelope: event.Envelope{Stream: "a"}}}
			if err := deadLetterRejected([]*worker{w},
				Rejections(readmodel.Reject(&w.batch.Events[0], cause))); err != nil {
				t.Fatal(err)
			}

			for _, text := range []string{w.batch.AddDeadLetters[0].Reason, log.String()} {
				if quoted := strings.Contains(text, "Quirinal"); quoted == isPersonal {
					t.Errorf("%q contains the value: %v, want %v", text, quoted, !isPersonal)
				}
			}
		})
	}
}

func TestADependentDeadLetterIsMarkedAlthoughItsReasonIsRedacted(t *testing.T) {
	personalLog := &aggregates.Type{Personal: true}
	assert.True(t, rejectedLetter("a", 0, personalLog.Redact(ErrDependent), 1).IsDependent)
	assert.False(t, rejectedLetter("a", 0, errors.New(ErrDependent.Error()), 1).IsDependent)
}
