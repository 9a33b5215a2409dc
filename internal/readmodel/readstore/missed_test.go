package readstore_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

func TestWhichMissedChangesMayShrinkAScope(t *testing.T) {
	adaIn := func(relations ...string) aggregates.Members {
		members := aggregates.Members{}
		for _, relation := range relations {
			members[relation] = []string{"bea", "ada"}
		}

		return members
	}
	either := policy.Related("ada", "driver", "payer")
	allButPayers := policy.Scope{User: "ada", Terms: []policy.Term{{NotIn: []string{"payer"}}}}

	for name, c := range map[string]struct {
		scope         policy.Scope
		before, after aggregates.Members
		want          bool
	}{
		"a stranger":                  {either, adaIn(), adaIn(), false},
		"joins":                       {either, adaIn(), adaIn("driver"), false},
		"leaves":                      {either, adaIn("driver"), adaIn(), true},
		"leaves one of two relations": {either, adaIn("driver", "payer"), adaIn("payer"), false},
		"leaves under another name":   {policy.Related("ada", "owner"), adaIn("payer"), adaIn(), true},
		"is excluded":                 {allButPayers, adaIn(), adaIn("payer"), true},
		"was excluded before":         {allButPayers, adaIn("payer"), adaIn("payer"), false},
		"unknown after, a member":     {either, adaIn("driver"), nil, true},
		"unknown after, a stranger":   {either, adaIn(), nil, false},
		"unknown after, an exclusion": {allButPayers, adaIn(), nil, true},
		"all unknown":                 {either, nil, nil, true},
	} {
		change := readstore.MissedChange{Relations: []string{"driver", "payer"}, Before: c.before, After: c.after}
		assert.Equal(t, c.want, change.MayShrink(c.scope), name)
	}
}
