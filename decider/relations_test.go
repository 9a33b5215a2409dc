package decider_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
)

type sample = *samplev1.Sample

// related returns an aggregate whose state and only command have the type Sample.
func related(options ...decider.Option) *decider.Aggregate[sample] {
	handle := decider.Handle(func(decider.CommandInfo, sample, sample) (decider.Events, error) { return nil, nil })
	return decider.New[sample]("trial", append(options, handle)...)
}

func TestRelations(t *testing.T) {
	typ := aggregates.MustTypeOf(related(
		decider.Relation("testers", sample.GetTags),
		decider.Relation("author", sample.GetNote),
		decider.OwnedByID(),
		decider.Assigns("testers", sample.GetTags)))

	state := &samplev1.Sample{Tags: []string{"", "ada", "bea"}}
	want := aggregates.Members{"author": nil, "owner": {"t-1"}, "testers": {"ada", "bea"}}
	if diff := cmp.Diff(want, typ.MembersOf("t-1", state)); diff != "" {
		t.Errorf("the members differ (-want +got):\n%s", diff)
	}

	if diff := cmp.Diff(aggregates.Members{"testers": {"ada", "bea"}}, typ.Assigned(state)); diff != "" {
		t.Errorf("the assigned users differ (-want +got):\n%s", diff)
	}

	if diff := cmp.Diff([]string{"", "ada", "bea"}, state.Tags); diff != "" {
		t.Errorf("the state was modified (-want +got):\n%s", diff)
	}
}

func TestMistakesInRelationsAreReported(t *testing.T) {
	var nine []decider.Option
	for i := range 9 {
		nine = append(nine, decider.Relation(fmt.Sprint("r", i), sample.GetOwner))
	}

	owner := decider.Relation("owner", sample.GetOwner)
	for want, options := range map[string][]decider.Option{
		`relation "coAuthor" must be up to 40`:  {decider.Relation("coAuthor", sample.GetOwner)},
		`relation "" must be up to 40`:          {decider.Relation("", sample.GetOwner)},
		`relation "tenant" needs another name`:  {decider.Relation("tenant", sample.GetOwner)},
		`relation "exists" needs another name`:  {decider.Relation("exists", sample.GetOwner)},
		"the relation owner is defined twice":   {owner, decider.OwnedByID()},
		"the function of Relation is nil":       {decider.Relation[sample, string]("owner", nil)},
		"Relation takes the state":              {decider.Relation("owner", func(state) string { return "" })},
		"9 relations; at most 8":                nine,
		`assigns "ownre", which is not one of`:  {owner, decider.Assigns("ownre", sample.GetOwner)},
		"must both return a string, or both a ": {owner, decider.Assigns("owner", sample.GetTags)},
	} {
		t.Run(want, func(t *testing.T) {
			_, err := aggregates.TypeOf(related(options...))
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrConfig with %q", err, want)
			}
		})
	}
}
