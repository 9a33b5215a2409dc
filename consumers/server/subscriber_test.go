package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
)

func TestTheConcurrencyOfASubscriberIsChecked(t *testing.T) {
	key := func(*event.Recorded) string { return "provider" }
	check := func(spec subscriber.Spec) error {
		spec.BeginAt = consumers.Start
		spec.RetryFor = time.Hour
		return checkSubscriber(spec, nil)
	}

	assert.NoError(t, check(subscriber.Spec{Concurrency: 1}))
	assert.NoError(t, check(subscriber.Spec{RetryKey: key, KeyConcurrency: 1000}))
	for want, spec := range map[string]subscriber.Spec{
		"its Concurrency is -1":        {Concurrency: -1},
		"its Concurrency is 1001":      {Concurrency: 1001},
		"its KeyConcurrency is -1":     {RetryKey: key, KeyConcurrency: -1},
		"its KeyConcurrency is 1001":   {RetryKey: key, KeyConcurrency: 1001},
		"needs RetryKey":               {KeyConcurrency: 2},
		"exceeds its Concurrency of 2": {RetryKey: key, Concurrency: 2, KeyConcurrency: 3},
	} {
		assert.ErrorContains(t, check(spec), want)
	}
}
