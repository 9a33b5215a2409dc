package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// recordPersonalStores records the subscribers that store personal data in any release that has run.
func (t *incrementWriter) recordPersonalStores(ctx context.Context) (err error) {
	t.PersonalStores, err = process.SchemaHistory(t.client, t.Settings).PersonalStores(ctx)
	return err
}

// checkPersonalStores returns an error if a subscriber has stored personal data, but has no handler for erasures in
// this release. Its pending erasures would count as handled, and their receipts would be complete.
func (r *Restorer) checkPersonalStores() error {
	if r.lastManifest == nil {
		return nil
	}

	for _, consumer := range r.Program.Descriptions() {
		storesData := slices.Contains(r.lastManifest.PersonalStores, consumer.Name)
		handlesErasures := slices.ContainsFunc(r.Program.Names(), func(log string) bool {
			return consumer.Wants(log, personal.ForgottenType)
		})
		if storesData && !handlesErasures {
			return fmt.Errorf("%w: the %s has stored personal data, but would skip erasures in this "+
				"release: restore with a release in which it has a handler for *decider.Forgotten",
				event.ErrConfig, consumer)
		}
	}

	return nil
}
