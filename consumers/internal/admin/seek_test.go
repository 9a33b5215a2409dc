package admin

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// plannedConsumer answers each seek with one move.
type plannedConsumer struct {
	*Versioned
	move operator.Move
}

func (c plannedConsumer) Seek(context.Context, seek.Request) (operator.SeekPlan, error) {
	return operator.SeekPlan{Moves: []operator.Move{c.move}}, nil
}

func TestASeekDoesNotReplaceARedo(t *testing.T) {
	back := operator.Move{From: new(int64(5)), Repeats: 5}
	for name, test := range map[string]struct {
		kind      consumerinfo.Kind
		move      operator.Move
		isRefused bool
	}{
		"a subscriber goes back":      {consumerinfo.Subscriber, back, true},
		"a reactor goes back":         {consumerinfo.Reactor, back, true},
		"an outbound topic goes back": {consumerinfo.Outbound, back, false},
		"an inbound topic goes back":  {consumerinfo.Inbound, back, false},
		"a position was lost":         {consumerinfo.Reactor, operator.Move{Repeats: 5}, false},
		"a subscriber skips": {
			consumerinfo.Subscriber,
			operator.Move{From: back.From, To: 9, Skips: 4},
			false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := planSeek(t.Context(), plannedConsumer{&Versioned{kind: test.kind}, test.move}, seek.Request{})
			if test.isRefused {
				assert.ErrorContains(t, err, "jobs redo")
			} else {
				assert.NoError(t, err)
			}
		})
	}
}
