package experiments_test

import (
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/cqrsflow/cqrsflow/variants/experiments"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// The public types are declared separately from the internal types that describe the responses of the API.
func TestPublicTypesHaveTheFieldsOfTheAPI(t *testing.T) {
	for public, internal := range map[reflect.Type]reflect.Type{
		reflect.TypeFor[experiments.State]():  reflect.TypeFor[experiment.State](),
		reflect.TypeFor[experiments.Plan]():   reflect.TypeFor[experiment.Plan](),
		reflect.TypeFor[experiments.Metric](): reflect.TypeFor[experiment.Metric](),
	} {
		if got, want := describeFields(public), describeFields(internal); !slices.Equal(got, want) {
			t.Errorf("%s has the fields %q, want %q", public, got, want)
		}
	}
}

func describeFields(typ reflect.Type) (fields []string) {
	for _, field := range reflect.VisibleFields(typ) {
		fields = append(fields, field.Name+" "+field.Type.Kind().String()+" "+string(field.Tag))
	}

	return fields
}

func TestPlanAssignsLikeTheServers(t *testing.T) {
	public := experiments.Plan{Control: "v1", Candidate: "v2", Coverage: new(5000)}
	internal := experiment.Plan{Control: "v1", Candidate: "v2", Coverage: new(5000)}
	for i := range 100 {
		unit := strconv.Itoa(i)
		got, gotCovered := public.Variant("shipping", unit)
		want, wantCovered := internal.Variant("shipping", unit)
		if got != want || gotCovered != wantCovered {
			t.Errorf("unit %s: got %q, %t; want %q, %t", unit, got, gotCovered, want, wantCovered)
		}
	}
}
