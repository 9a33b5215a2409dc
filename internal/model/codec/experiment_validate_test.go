package codec_test

import (
	"math"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// sampleOf returns the sample of M after applying a change.
func sampleOf[M proto.Message](change func(M)) proto.Message {
	for _, m := range experimentSamples() {
		if m, ok := m.(M); ok {
			m = proto.CloneOf(m) // samples share their fields
			change(m)
			return m
		}
	}

	panic("no such sample")
}

// Each case breaks one rule of an experiment command, and names the invalid field.
func TestExperimentRules(t *testing.T) {
	plan := func(change func(*experimentv1.Plan)) proto.Message {
		p := sampleOf(func(c *experimentv1.DefineExperiment) { change(c.Plan) })
		return p
	}
	outcome := func(change func(*experimentv1.RecordOutcome)) proto.Message { return sampleOf(change) }
	many := int32(10_001)
	for _, tc := range []struct {
		name  string
		body  proto.Message
		field string
	}{
		{"as it should be", plan(func(*experimentv1.Plan) {}), ""},
		{"no plan", &experimentv1.DefineExperiment{}, "plan"},
		{"unit", plan(func(p *experimentv1.Plan) { p.Unit = "browser" }), "plan.unit"},
		{"aggregate", plan(func(p *experimentv1.Plan) { p.Aggregate = "Order" }), "plan.aggregate"},
		{"no aggregate", plan(func(p *experimentv1.Plan) { p.Aggregate = "" }), "plan.aggregate"},
		{"control", plan(func(p *experimentv1.Plan) { p.Control = "a=b" }), "plan.control"},
		{"candidate", plan(func(p *experimentv1.Plan) { p.Candidate = "" }), "plan.candidate"},
		{"coverage", plan(func(p *experimentv1.Plan) { p.Coverage = &many }), "plan.coverage"},
		{"no primary", plan(func(p *experimentv1.Plan) { p.Primary = nil }), "plan.primary"},
		{"metric", plan(func(p *experimentv1.Plan) { p.Primary.Name = "Revenue" }), "plan.primary.name"},
		{"kind", plan(func(p *experimentv1.Plan) { p.Primary.Kind = "median" }), "plan.primary.kind"},
		{"posted", outcome(func(*experimentv1.RecordOutcome) {}), ""},
		{"nobody", outcome(func(o *experimentv1.RecordOutcome) { o.Unit = "" }), "unit"},
		{"of nothing", outcome(func(o *experimentv1.RecordOutcome) { o.Metric = "" }), "metric"},
		{"no number", outcome(func(o *experimentv1.RecordOutcome) { o.Value = math.NaN() }), "value"},
		{"too large to add up", outcome(func(o *experimentv1.RecordOutcome) { o.Value = 1e80 }), "value"},
		{"too small to add up", outcome(func(o *experimentv1.RecordOutcome) { o.Value = math.Inf(-1) }), "value"},
	} {
		var fields []string
		for _, f := range codec.Validate(tc.body) {
			fields = append(fields, f.Field)
		}

		if tc.field == "" && fields != nil || tc.field != "" && !slices.Equal(fields, []string{tc.field}) {
			t.Errorf("%s: the invalid fields are %v, want %q", tc.name, fields, tc.field)
		}
	}
}
