package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
)

// ask tells the test that a consumer's function has been called, and behaves as the test says. It returns the text for
// the function's result. It has no context, so the function hangs for as long as the test does not respond.
func ask(consumer, input string) (string, error) {
	query := url.Values{"consumer": {consumer}, "input": {input}}
	resp, err := http.Get(os.Getenv("CONTRACT_URL") + "?" + query.Encode()) //nolint:noctx,gosec // see above
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	behavior, err := io.ReadAll(resp.Body)
	switch string(behavior) {
	case "panic":
		panic("the test has asked for a panic")
	case "unavailable":
		return "", fmt.Errorf("%w: the other system is down", event.ErrUnavailable)
	case "dead letter":
		return "", consumers.DeadLetter(errors.New("the input is wrong"))
	case "continue":
		return "", consumers.Continue
	case "skip":
		return "", consumers.ErrSkip
	}

	return string(behavior), err
}
