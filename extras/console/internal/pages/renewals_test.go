package pages

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
)

// All requests with one refresh token get the same new tokens. What has failed is tried again.
func TestRenewals(t *testing.T) {
	var r renewals
	var calls atomic.Int64
	renew := func() (*tokens, error) {
		calls.Add(1)
		return &tokens{AccessToken: "new"}, nil
	}
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			if got, err := r.get("old", renew); err != nil || got.AccessToken != "new" {
				t.Errorf("%+v, %v", got, err)
			}
		})
	}

	all.Wait()
	if n := calls.Load(); n != 1 {
		t.Errorf("the tokens were renewed %d times", n)
	}

	if _, err := r.get("other", func() (*tokens, error) { return nil, errors.New("away") }); err == nil {
		t.Error("no error")
	}

	if got, err := r.get("other", renew); err != nil || got == nil {
		t.Errorf("after an error: %+v, %v", got, err)
	}
}
