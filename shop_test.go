package cqrsflow_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/program"
	"github.com/cqrsflow/cqrsflow/internal/shopparts"
)

// Tests of packages that this one imports use shopparts instead of examples/shop.
func TestShopPartsAreThoseOfTheShop(t *testing.T) {
	whole, err := cqrsflow.Program(append(shop.Parts(), cqrsflow.Accounts(), cqrsflow.Experiments())...)
	if err != nil {
		t.Fatal(err)
	}
	repeated, err := app.Program(shopparts.All()...)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(summary(whole), summary(repeated)); diff != "" {
		t.Error(diff)
	}
}

// summary returns what tells programs apart.
func summary(s *program.Set) map[string][]string {
	out := map[string][]string{"types": s.Names(), "policies": s.Policies}
	for _, p := range s.ReadModels() {
		name := p.Model.Name()
		if d, ok := p.Model.(postgres.Declared); ok {
			name += ": " + d.Declares()
		}
		out["read models"] = append(out["read models"], name)
	}
	for _, r := range s.Reactors {
		out["reactors"] = append(out["reactors"], r.Name)
	}
	for _, q := range s.Queries {
		out["queries"] = append(out["queries"], q.Path)
	}
	for _, c := range s.Composites {
		out["composite routes"] = append(out["composite routes"], fmt.Sprint(c))
	}
	for _, i := range s.Imports {
		out["imports"] = append(out["imports"], i.Name)
	}
	for aggregate, all := range s.Metrics {
		for _, m := range all {
			out["metrics of "+aggregate] = append(out["metrics of "+aggregate], m.Name)
		}
	}
	for name := range s.Comments {
		out["comments"] = append(out["comments"], name)
	}
	slices.Sort(out["comments"])
	return out
}
