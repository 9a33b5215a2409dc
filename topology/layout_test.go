package topology

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// Check, Verify and Apply fail if an application's tenants or boundaries differ from the recorded layout.
func TestChangedLayoutIsRejected(t *testing.T) {
	client := startCluster(t)
	program := func(layouts map[string]Layout) *Topology {
		cfg := singleBroker
		cfg.Layouts = layouts
		return New(client, cfg, slices.Sorted(maps.Keys(layouts)))
	}
	school := func(members ...string) Layout { return Layout{Members: members} }
	keyed := func(members ...string) Layout { return Layout{Members: members, Keyed: true} }
	apply(t, program(map[string]Layout{"sales": keyed("booking")}))
	apply(t, program(map[string]Layout{"order": {}, "note": {Tenants: true}, "school": school("student")}))
	apply(t, program(map[string]Layout{"school": school("course", "student")})) // a new type may be added
	apply(t, program(map[string]Layout{"shcool": school("invoice")}))
	apply(t, program(map[string]Layout{"billing": school("invoice")})) // it had no events
	for _, name := range []string{"order", "school"} {
		if err := client.ProduceSync(testContext(t), &kgo.Record{Topic: TopicsOf("", name).Events}).
			FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	for want, layouts := range map[string]map[string]Layout{
		"the streams in the topics of order have no tenants":   {"order": {Tenants: true}},
		"the streams in the topics of note belong to tenants":  {"note": {}},
		"the boundary school has no partition key":             {"school": keyed("student")},
		"the boundary sales has a partition key":               {"sales": school("booking")},
		"the streams of order are in the topics of order":      {"school": school("course", "order", "student")},
		"the streams of course are in the topics of school":    {"course": {}},
		"the streams of student are in the topics of school":   {"college": school("student")},
		"the topics of school are those of course, student, b": {"school": {}},
	} {
		top := program(layouts)
		checkFails(t, top, event.ErrConfig, want, "migrate")
		findings, err := top.Verify(testContext(t))
		if err != nil || !strings.Contains(fmt.Sprint(findings), want) {
			t.Errorf("Verify returns %v, %v; want a finding with %q", findings, err, want)
		}

		p, err := top.Plan(testContext(t))
		if err == nil {
			err = top.Apply(testContext(t), &p)
		}

		checkError(t, err, event.ErrConfig, want)
	}

	// as during a rolling update
	if _, err := program(map[string]Layout{
		"order":  {},
		"school": school("student"),
	}).Check(testContext(t)); err != nil {
		t.Error(err)
	}
}
