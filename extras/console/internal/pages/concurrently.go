package pages

import (
	"errors"
	"sync"
)

// concurrently runs several requests at the same time, after it has refreshed expiring tokens. If the API still rejects
// a token, that request refreshes its own copy of the session. The last changed copy is kept.
func (c *call) concurrently(requests ...func(*call) error) error {
	if err := c.refreshIfExpiring(); err != nil {
		return err
	}

	errs := make([]error, len(requests))
	calls := make([]call, len(requests))
	var wg sync.WaitGroup
	for i, request := range requests {
		calls[i] = *c
		wg.Go(func() { errs[i] = request(&calls[i]) })
	}

	wg.Wait()
	for i := range calls {
		if calls[i].sessionChanged {
			c.session = calls[i].session
			c.sessionChanged = true
			c.refreshed = true
		}

		if calls[i].device != nil {
			c.device = calls[i].device
		}
	}

	return errors.Join(errs...)
}
