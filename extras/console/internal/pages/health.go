package pages

import "github.com/cqrsflow/cqrsflow/internal/operator"

// Health returns the condition that needs attention first: removed, paused, stopped, failing, dead-lettered, unknown,
// behind, waiting or fine.
func (c *consumer) Health() string {
	switch {
	case c.State == operator.StateRemoved:
		return "removed"
	case c.Pause != nil:
		return "paused"
	case !c.Running, c.IsStalled():
		return "stopped"
	case c.Problem != "":
		return "failing"
	case c.DeadLettered > 0:
		return "dead-lettered"
	case c.Unknown != "", c.Lag == operator.Unknown:
		return "unknown"
	case c.Lag >= lagThreshold:
		return "behind"
	case c.Waiting > 0 && c.HasPosition(): // A deadline also waits for calls that have not failed.
		return "waiting"
	}

	return "fine"
}

// IsStalled reports whether a problem keeps the consumer from all its work. Many problems concern only some jobs, some
// streams, a partition or the version that is being built.
func (c *consumer) IsStalled() bool {
	return c.Problem != "" && !c.HasOnlyRebuildProblem() && c.HasPosition() && c.Waiting == 0 && c.Rate == 0
}

// HasOnlyRebuildProblem reports whether the consumer's problem concerns only the version that is being built.
func (c *consumer) HasOnlyRebuildProblem() bool {
	return c.Rebuild != nil && c.Problem != "" && c.Problem == c.Rebuild.Problem
}

// Concern returns a statement about the condition that Health names, or "" if nothing needs attention.
func (c *consumer) Concern() string {
	text := c.Condition()
	switch {
	case text == "":
		return ""
	case len(c.FailingKeys) > 0:
		text += "; its key " + c.FailingKeys[0].Key + " is failing"
	case c.HiddenKeys > 0:
		text += "; one of its keys is failing"
	case c.Rebuild != nil && (c.Pause != nil || !c.Running):
		text += "; its rebuild waits"
	}

	return c.Name + " " + text
}

// Condition is the predicate of that statement, such as "is paused".
func (c *consumer) Condition() string {
	switch health := c.Health(); {
	case health == "paused" && c.Pause.Reason != "":
		return "is paused: " + c.Pause.Reason
	case health == "paused":
		return "is paused"
	case health == "stopped" && c.Running:
		return withReason("cannot continue", c.Problem)
	case health == "stopped" && c.Problem != "" && !c.HasOnlyRebuildProblem():
		return withReason("cannot start", c.Problem)
	case health == "stopped":
		return "is not running in any process"
	case health == "failing" && c.HasOnlyRebuildProblem():
		return withReason("is running, but its rebuild is blocked", c.Problem)
	case health == "failing" && c.Waiting > 0 && c.HasPosition():
		return withReason("is running, but has "+formatCount(c.Waiting, "waiting job"), c.Problem)
	case health == "failing":
		return withReason("is running, but has a problem", c.Problem)
	case health == "dead-lettered":
		return "has " + formatCount(c.DeadLettered, "dead letter")
	case health == "unknown":
		return withReason("cannot be measured", c.Unknown)
	case health == "behind" && c.TimeLeft() != "":
		return "has a consumer lag of " + formatInteger(c.Lag) + " records, for another " + c.TimeLeft()
	case health == "behind":
		return "has a consumer lag of " + formatInteger(c.Lag) + " records"
	case health == "waiting":
		return "has " + formatCount(c.Waiting, "waiting job")
	}

	return ""
}
