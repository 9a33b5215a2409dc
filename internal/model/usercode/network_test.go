package usercode

import (
	"context"
	"errors"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestBlockedCallGetsAHintOnlyOnKubernetes(t *testing.T) {
	timeout := &url.Error{Op: "Post", URL: "https://bank.example", Err: context.DeadlineExceeded}
	call := func(err error) error {
		_, err = Call(t.Context(), time.Minute, func(context.Context) (int, error) { return 0, err })
		return err
	}

	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	assert.Same(t, timeout, call(timeout))

	t.Setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
	assert.ErrorContains(t, call(timeout), "networkPolicy.extraEgress")
	assert.ErrorIs(t, call(timeout), timeout)
	assert.EqualError(t, call(errors.New("declined")), "declined")
}
