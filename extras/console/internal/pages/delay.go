package pages

import (
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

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

	status, err := callOptional(c, operatorapi.Status, operatorapi.None{})
	if ignoreRejection(err) != nil {
		return &delay{Consumer: name, Path: consumerPagePath(name), Condition: "cannot be measured at the moment"}
	}
	if err != nil {
		return nil
	}

	return delayIn(status, name)
}

func delayIn(status *operator.PipelineStatus, name string) *delay {
	found := consumerNamed(status.Consumers, name)
	if found == nil {
		return nil
	}

	active := *found
	if active.HasOnlyRebuildProblem() { // Queries do not read the version that is being built.
		active.Problem = ""
	}
	if active.Condition() == "" {
		return nil
	}

	return &delay{Consumer: name, Path: active.Path(), Condition: active.Condition()}
}
