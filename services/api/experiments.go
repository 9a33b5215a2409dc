package api

import (
	"encoding/json"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/experiment"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/query"
)

// ExperimentList is a page of experiments.
type ExperimentList struct {
	Items  []json.RawMessage `json:"items" doc:"Latest first." nullable:"false"`
	Cursor string            `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

var experimentStatuses = []string{experiment.Defined, experiment.Running, experiment.Stopped}

var (
	experimentParams = []param{choice("status", "Only experiments with this status.", experimentStatuses...), limitParam, cursorParam}
	assignmentParams = []param{text("unit", "The ID of the customer, stream or user, depending on the unit of the plan.")}
)

func (a *API) listExperiments(c *call) error {
	f := query.ExperimentFilter{Status: c.params.oneOf("status", experimentStatuses...), Limit: c.params.limit(), Cursor: c.params.text("cursor")}
	if err := c.params.err(); err != nil {
		return err
	}
	if err := a.all(c, "experiments.read"); err != nil {
		return err
	}
	ctx, cancel, err := a.caughtUp(c, query.ExperimentsModel)
	if err != nil {
		return err
	}
	defer cancel()
	rows, err := a.cfg.Experiments.List(ctx, f)
	if err != nil {
		return err
	}
	list := ExperimentList{Items: make([]json.RawMessage, 0, len(rows.Items)), Cursor: rows.Cursor}
	for _, r := range rows.Items {
		list.Items = append(list.Items, experimentOfRow(r))
		c.stale(r.Parked)
	}
	return c.writeTagged("", list)
}

func (a *API) getExperiment(c *call) error {
	if err := a.all(c, "experiments.read"); err != nil {
		return err
	}
	ctx, cancel, err := a.caughtUp(c, query.ExperimentsModel)
	if err != nil {
		return err
	}
	defer cancel()
	r, err := a.cfg.Experiments.Get(ctx, c.stream)
	if err != nil {
		return a.absent(ctx, c, query.ExperimentsModel.Name, "experiment", err)
	}
	c.stale(r.Parked)
	return c.writeTagged(versionTag(r.Version), experimentOfRow(r))
}

// experimentOfRow renders a row as plainState renders the state.
func experimentOfRow(r query.Experiment) json.RawMessage {
	return withIdentity(event.StreamID(r.ID), r.Version, r.Document)
}

func (a *API) getResults(c *call) error {
	if err := a.all(c, "experiments.read"); err != nil {
		return err
	}
	ctx, cancel, err := a.caughtUp(c, query.ExperimentsModel)
	if err != nil {
		return err
	}
	defer cancel()
	r, err := a.cfg.Experiments.Results(ctx, c.stream)
	if err != nil {
		return a.absent(ctx, c, query.ExperimentsModel.Name, "experiment", err)
	}
	if r.Verdict == experiment.Undecided || r.Verdict == experiment.Blocked { // name the experiments whose units it may be waiting for
		for _, other := range a.cfg.Assigner.Ahead(c.stream) {
			r.Reasons = append(r.Reasons, experiment.Reason{Code: experiment.UnitsTaken, Detail: "experiment " + other + " was started before this one, and takes the units that it covers"})
		}
	}
	return c.writeTagged("", r)
}

func (a *API) getAssignment(c *call) error {
	unit := c.params.stream("unit")
	if err := c.params.err(); err != nil {
		return err
	}
	if unit == "" {
		return malformed("unit", "it is missing")
	}
	if p := principal.FromContext(c.r.Context()); p.Kind != principal.User || p.ID != unit { // users may see their own variant
		if err := a.all(c, "experiments.read"); err != nil {
			return err
		}
	}
	shown, err := a.cfg.Assigner.Variant(c.stream, unit)
	if err != nil {
		return err
	}
	return c.writeTagged("", shown)
}

// experimentAggregate is the aggregate type whose commands contain plans.
const experimentAggregate = "experiment"

// experimentType returns the aggregate type of experiments; nil if it is not registered.
func (d *document) experimentType() *aggregates.Type { return d.api.named(experimentAggregate) }

func (d *document) experimentState() *huma.Schema {
	if t := d.experimentType(); t != nil {
		return d.state(t)
	}
	return &huma.Schema{}
}

func describeExperiments(d *document, rt *route) {
	list := d.extend("experiment.List", dtoOf[ExperimentList](d), "items", &huma.Schema{Type: huma.TypeArray, Items: d.experimentState()})
	d.queryOp(rt, rt.path, "listExperiments", "experiments", "List experiments", "", list, nil)
}

func describeExperiment(d *document, rt *route) {
	d.queryOp(rt, rt.path, "getExperiment", "experiments", "Get an experiment", "The ETag is the experiment's version.", d.experimentState(), []*huma.Param{idParam}, codeNotFound)
}

func describeResults(d *document, rt *route) {
	d.queryOp(rt, rt.path, "experimentResults", "experiments", "Get the results of an experiment",
		"The verdict according to the plan, and the numbers behind it. The verdict is `blocked`, with reasons, if the numbers cannot be trusted.", dtoOf[experiment.Report](d), []*huma.Param{idParam}, codeNotFound)
}

func describeAssignment(d *document, rt *route) {
	d.queryOp(rt, rt.path, "experimentAssignment", "experiments", "Get the variant that a unit sees",
		"The variant is computed from the plan, and is the same on every server. Asking for it changes nothing: a unit counts only once it sends a command.",
		dtoOf[experiment.Shown](d), []*huma.Param{idParam}, codeNotFound)
	op := d.operations[len(d.operations)-1]
	// It waits for no read model, and the unit is required.
	op.Parameters = slices.DeleteFunc(op.Parameters, func(p *huma.Param) bool { return p.Name == "Cqrs-After" || p.Name == "Prefer" })
	for _, p := range op.Parameters {
		p.Required = p.Required || p.Name == "unit"
	}
}
