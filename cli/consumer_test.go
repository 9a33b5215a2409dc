package cli

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

func TestRemarkOnWaitingEvents(t *testing.T) {
	assert.Equal(t, "-", remarkOn(operator.ConsumerStatus{Name: "mail"}))
	assert.Contains(t, remarkOn(operator.ConsumerStatus{Name: "mail", Waiting: 2}), "`jobs list --consumer mail`")
	assert.Equal(t, "no route", remarkOn(operator.ConsumerStatus{Name: "mail", Waiting: 2, Problem: "no route"}))
}

func TestTheKnownPartOfALagIsShown(t *testing.T) {
	status := operator.ConsumerStatus{Lag: operator.Unknown}
	assert.Equal(t, "unknown", describeLag(status))

	status.Reads = []operator.ConsumerOf{{Partitions: []operator.FlowPartition{{Lag: 7}, {Lag: operator.Unknown}}}}
	assert.Equal(t, "at least 7", describeLag(status))
}
