package consumers_test

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/cqrsflow/cqrsflow/consumers"
)

// A handler that calls a webhook tells from the response what becomes of its event.
func Example() {
	resultOf := func(status int) error {
		switch status {
		case http.StatusOK:
			return nil
		case http.StatusGone:
			return consumers.ErrSkip
		case http.StatusBadRequest:
			return consumers.DeadLetter(errors.New("the receiver refuses the body"))
		default:
			return consumers.Later(fmt.Errorf("the receiver has responded with %d", status))
		}
	}

	err := resultOf(http.StatusServiceUnavailable)
	fmt.Println(errors.Is(err, consumers.ErrLater), err)
	// Output: true the receiver has responded with 503
}

// A test tells the results of a handler apart with errors.Is.
func ExampleDeadLetter() {
	err := consumers.DeadLetter(errors.New("the receiver rejects the body"))
	fmt.Println(errors.Is(err, consumers.ErrDeadLetter), err)
	// Output: true the receiver rejects the body
}
