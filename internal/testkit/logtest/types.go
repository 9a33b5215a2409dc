package logtest

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// Types returns the registrations of the named aggregate types.
func Types(t testing.TB, names ...string) map[string]*aggregates.Type {
	t.Helper()
	out := map[string]*aggregates.Type{}
	for _, name := range names {
		typ, ok := shoptest.Lookup(name)
		if !ok {
			t.Fatalf("no aggregate type %s", name)
		}

		out[name] = typ
	}

	return out
}

// At returns the time n seconds after Epoch.
func At(n int) *timestamppb.Timestamp {
	return timestamppb.New(Epoch.Add(time.Duration(n) * time.Second))
}
