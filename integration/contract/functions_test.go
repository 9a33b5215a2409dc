//go:build integration || full

package contract_test

import (
	"cmp"
	"io"
	"net/http"
	"sync"
)

// The behaviors of a consumer's function. Any other behavior is the text in the function's result.
const (
	succeed     = "right"
	panics      = "panic"
	hang        = "hang"
	unavailable = "unavailable"
	deadLetter  = "dead letter"
	skip        = "skip"
	continues   = "continue"
)

// call identifies the calls of a consumer's function for an input.
type call struct{ consumer, input string }

// functions tells the program's functions how to behave, and counts their calls. It is safe for concurrent use.
type functions struct {
	mu sync.Mutex
	// behaviors are keyed by an input or by a consumer. The default is to succeed.
	behaviors map[string]string
	// changed is closed and replaced when a behavior changes.
	changed chan struct{}
	// calls counts all calls.
	calls map[call]int
	// onSuccess is called for each success, unless it is nil.
	onSuccess func(call)
}

func newFunctions() *functions {
	return &functions{
		behaviors: map[string]string{}, changed: make(chan struct{}), calls: map[call]int{},
	}
}

// behave sets the behavior for an input or for a consumer.
func (f *functions) behave(subject, behavior string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.behaviors[subject] = behavior
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *functions) observe(onSuccess func(call)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onSuccess = onSuccess
}

func (f *functions) count(c call) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[c]
}

// ServeHTTP responds with the behavior for a call. A call that hangs fails when any behavior changes.
func (f *functions) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	behavior, changed := f.begin(call{r.FormValue("consumer"), r.FormValue("input")})
	if behavior == hang {
		select {
		case <-changed:
		case <-r.Context().Done():
		}

		behavior = unavailable
	}

	_, _ = io.WriteString(w, behavior) // the program may have been killed
}

func (f *functions) begin(c call) (behavior string, changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls[c]++

	behavior = cmp.Or(f.behaviors[c.consumer], f.behaviors[c.input], succeed)
	switch behavior {
	case panics, hang, unavailable, deadLetter, skip, continues:
	default:
		if f.onSuccess != nil {
			f.onSuccess(c)
		}
	}

	return behavior, f.changed
}
