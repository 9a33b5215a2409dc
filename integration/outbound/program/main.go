// Command program has the students of the sample school, with a second outbound topic whose records a test controls
// through their e-mail addresses.
package main

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
)

func main() {
	addresses := outbound.Spec{
		Name:    "addresses",
		Topic:   "public.addresses",
		BeginAt: consumers.Start,
		On:      []outbound.Handler{outbound.On(address), outbound.Raw(unacceptable)},
	}
	cli.Main(cqrsflow.Tenants(), cqrsflow.Aggregate(school.Students), personaldata.Part(),
		outbound.Part(school.Enrolments), outbound.Part(addresses))
}

func address(e *event.Recorded, changed *schoolv1.EmailChanged) (string, *schoolv1.Student) {
	return e.Tenant + "/" + string(e.Stream), &schoolv1.Student{Name: fmt.Sprint(e.Version), Email: changed.Email}
}

// unacceptable adds a record that the topic rejects, if the address asks for one.
func unacceptable(_ *event.Recorded, changed *schoolv1.EmailChanged) ([]outbound.Record, error) {
	record := outbound.Record{Key: []byte("unacceptable"), Value: []byte("{}")}
	switch name, _, _ := strings.Cut(changed.Email, "@"); name {
	case "large":
		record.Value = make([]byte, 100_000)
		_, _ = rand.Read(record.Value) // never fails
	case "keyless":
		record.Key = nil
	case "ancient":
		record.Timestamp = time.Now().AddDate(-1, 0, 0)
	default:
		return nil, nil
	}

	return []outbound.Record{record}, nil
}
