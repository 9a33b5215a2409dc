package admin

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Perform records an action, and then calls change. It is for a change that makes its checks in its own transaction.
// If change fails, a second record says so. That record omits the error, which can contain personal data.
func (a *Admin) Perform(ctx context.Context, action jobs.Action, change func() error) error {
	if err := a.Record(ctx, action); err != nil {
		return err
	}

	changeErr := change()
	if changeErr == nil {
		return nil
	}

	action.Details = "the preceding request has failed"
	if err := a.Record(context.WithoutCancel(ctx), action); err != nil {
		a.Log.Warn("cannot record that an operator's action has failed", "verb", action.Verb, "error", err)
	}

	return changeErr
}
