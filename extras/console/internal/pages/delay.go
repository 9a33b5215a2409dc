package pages

import "slices"

// historyConsumer is the name of the read model that has the events and the outcomes.
const historyConsumer = "history"

// delay is the reason why a page may lack what has happened recently.
type delay struct {
	Consumer, Path string
	// Condition is a predicate such as "is paused".
	Condition string
}

// delayOf returns the delay of a read model. It returns nil if the read model is up to date, or if the user may not see
// the pipeline.
func (c *call) delayOf(name string) *delay {
	if !c.session.Sees("pipeline") { // Each denied request would add a line to the audit log.
		return nil
	}

	var status pipeline
	if ignoreRejection(c.getOptional("/v1/pipeline", &status)) != nil {
		return &delay{Consumer: name, Path: consumerPagePath(name), Condition: "cannot be measured at the moment"}
	}

	return status.delayOf(name)
}

func (p *pipeline) delayOf(name string) *delay {
	i := slices.IndexFunc(p.Consumers, func(c consumer) bool { return c.Name == name })
	if i < 0 {
		return nil
	}

	active := p.Consumers[i]
	if active.HasOnlyRebuildProblem() { // Queries do not read the version that is being built.
		active.Problem = ""
	}
	if active.Condition() == "" {
		return nil
	}

	return &delay{Consumer: name, Path: active.Path(), Condition: active.Condition()}
}
