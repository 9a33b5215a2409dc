package cli

import (
	"os"
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// KEDA scales the role project by the consumer groups that the chart names. Lag in a group that is missing there would
// not start it.
func TestChartNamesTheGroups(t *testing.T) {
	b, err := os.ReadFile("../helm/cqrsflow/values.yaml")
	if err != nil {
		t.Fatal(err)
	}

	var values struct {
		Roles map[string]struct {
			Autoscaling struct {
				Groups []struct{ Group, Topic string }
			}
		}
	}
	if err := yaml.Unmarshal(b, &values); err != nil {
		t.Fatal(err)
	}

	var all []string
	program := shop()
	for _, typ := range program.Types {
		all = append(all, typ.Name)
	}

	want := []string{}
	defaults, err := config.Load(config.Input{Schema: program.Schema})
	if err != nil {
		t.Fatal(err)
	}

	for _, s := range program.Consumers(defaults) {
		sources := s.Sources
		if len(sources) == 0 {
			sources = []runner.Source{runner.Events}
		}

		names := s.Aggregates
		if len(names) == 0 {
			names = all
		}

		for _, source := range sources {
			for _, name := range names {
				want = append(want, s.Model.Name()+".v1 "+name+"."+string(source))
			}
		}
	}

	var got []string
	for _, g := range values.Roles[config.RoleProject].Autoscaling.Groups {
		got = append(got, g.Group+" "+g.Topic)
	}

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the chart has\n%v\nwant\n%v", got, want)
	}
}
