package aggregates_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// A field that is added to HandlerCommand must also be added to both conversions.
func TestHandlerCommandKeepsEveryField(t *testing.T) {
	want := aggregates.HandlerCommand{
		ID:           "c-1",
		Tenant:       "acme",
		Aggregate:    "order",
		Stream:       "o-1",
		Version:      3,
		Time:         time.Unix(1, 0),
		RecordedTime: time.Unix(2, 0),
		Principal:    "user:ada",
	}
	fields := reflect.ValueOf(want)
	for i := range fields.NumField() {
		if fields.Field(i).IsZero() {
			t.Errorf("the test does not set %s", fields.Type().Field(i).Name)
		}
	}

	command := want.Command()
	if got := aggregates.HandlerCommandOf(&command); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
