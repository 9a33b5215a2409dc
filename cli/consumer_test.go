package cli

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
)

func TestRemarkOnWaitingEvents(t *testing.T) {
	assert.Equal(t, "-", remarkOn(pipelineapi.Consumer{Name: "mail"}))
	assert.Contains(t, remarkOn(pipelineapi.Consumer{Name: "mail", Waiting: 2}), "`jobs list --consumer mail`")
	assert.Equal(t, "no route", remarkOn(pipelineapi.Consumer{Name: "mail", Waiting: 2, Problem: "no route"}))
}
