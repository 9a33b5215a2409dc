package password

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
)

// enqueue adds a caller to the queue, and returns when the caller is blocked or done. The caller sends its name to
// results when it is admitted, or "-" and its name if it is rejected.
func enqueue(q *queue, results chan<- string, lane Lane, source, name string) {
	go func() {
		if err := q.enter(context.Background(), lane, source); errors.Is(err, ErrOverloaded) {
			name = "-" + name
		}

		results <- name
	}()
	synctest.Wait()
}

func drainResults(results chan string) (out []string) {
	for len(results) > 0 {
		out = append(out, <-results)
	}

	return out
}

// Attackers from eight addresses fill the queue. This does not block unknown devices from other addresses, known
// devices, or users who choose a new password.
func TestPlacesAreSharedFairly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &queue{free: 1, maxWaiting: 16}
		results := make(chan string, 1000)
		for i := range 80 {
			enqueue(q, results, UnknownDevice, fmt.Sprint("attacker", i%8), "attack")
		}

		drainResults(results)
		for i := range 8 {
			enqueue(q, results, UnknownDevice, fmt.Sprint("owner", i), "owner")
		}

		enqueue(q, results, KnownDevice, "home", "known")
		enqueue(q, results, NewPassword, "elsewhere", "choosing")
		for _, r := range drainResults(results) {
			if r != "-attack" {
				t.Errorf("%s was admitted or rejected, want only attackers to be rejected", r)
			}
		}

		let := map[string]int{}
		for i := range 18 {
			q.leave()
			synctest.Wait()
			for _, r := range drainResults(results) {
				let[r]++
				if i == 2 && (let["known"] != 1 || let["choosing"] != 1) {
					t.Errorf("the other lanes have to wait: %v", let)
				}
			}
		}

		if let["owner"] != 8 || let["attack"] != 8 {
			t.Errorf("let in: %v", let)
		}

		q.leave()
		if q.free != 1 {
			t.Errorf("%d places are free", q.free)
		}
	})
}

// Cancelling frees the place in the queue, even if the caller was admitted at the same moment.
func TestCancellingFreesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &queue{free: 0, maxWaiting: 1}
		for range 3 {
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error)
			go func() { done <- q.enter(ctx, UnknownDevice, "a") }()
			synctest.Wait()
			cancel()
			if err := <-done; !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want context.Canceled", err)
			}
		}

		q.leave()
		if q.free != 1 || len(q.waiting[UnknownDevice]) != 0 {
			t.Errorf("%d places are free, and %d wait", q.free, len(q.waiting[UnknownDevice]))
		}
	})
}
