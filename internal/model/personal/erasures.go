package personal

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Erasures contains the times of erasures. The inputs from which the erased data came may be processed again, such as
// the records of an inbound topic. The command processor then repeats the erasure (ADR 7).
//
// An erasure is lost if the log may lack its Forgotten events, because the system was restored to an earlier state, or
// its log lost data.
type Erasures map[Scope]time.Time

// Scope is the data that one erasure covers.
type Scope struct {
	Tenant, Aggregate string
	Stream            event.StreamID
	// Subject is empty for all subjects of the stream.
	Subject string
}

// LastOf returns the time of the last erasure of a new key's subject in the key's stream, or the zero time.
func (e Erasures) LastOf(key *Key) (last time.Time) {
	for _, subject := range []string{key.Subject, ""} {
		erasedAt := e[Scope{key.Address.Tenant, key.Address.Aggregate, key.Address.Stream, subject}]
		if erasedAt.After(last) {
			last = erasedAt
		}
	}

	return last
}

type sourceTimeKey struct{}

// WithSourceTime returns a context whose commands get the given wire.Command.SourceTime.
func WithSourceTime(ctx context.Context, sourceTime time.Time) context.Context {
	return context.WithValue(ctx, sourceTimeKey{}, sourceTime)
}

// SourceTime returns the time that WithSourceTime has added to a context, or the zero time.
func SourceTime(ctx context.Context) time.Time {
	sourceTime, _ := ctx.Value(sourceTimeKey{}).(time.Time)
	return sourceTime
}
