//go:build integration || full

package random_test

import (
	"net/http"
	"slices"
)

// repeatAcceptedCommands sends the accepted transfers and adjustments again, and requires that they are recognized. By
// then, their IDs have had to survive all later commands, and all the takeovers, snapshots and restores of the plan.
// Other commands are left out, because they would bring erased names back, or are unknown to one release.
func (r *run) repeatAcceptedCommands() {
	if r.hasShortWindow {
		return // the window has ended
	}

	f := r.journal.read()
	for index, c := range f.calls {
		sub := c.submission
		if sub == nil || !slices.Contains([]string{"transfer", "adjust"}, sub.verb) || !f.stands(c.accepted) {
			continue
		}

		resp, attempts := r.submit(step{process: index % processCount}, *sub)
		if attempts == 0 {
			return
		}

		if resp.Status != http.StatusOK || resp.Header.Get("Idempotent-Replayed") != "true" {
			r.abort(lawWindow.violated("the accepted command %s is forgotten: its repetition got the response %v",
				sub.event.GetRef(), resp))
		}
	}
}
