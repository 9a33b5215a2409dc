package processor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestOnlyAReplayedRecordIsOlderThanItsTime(t *testing.T) {
	t.Parallel()
	erasedAt := time.Now()
	for name, test := range map[string]struct {
		command wire.Command
		isNewer bool
	}{
		"a record":          {wire.Command{}, true},
		"a replayed record": {wire.Command{ReadAgain: true}, false},
		"a replayed event":  {wire.Command{ReadAgain: true, CausationID: "guest/ada/1"}, true},
	} {
		test.command.SourceTime = erasedAt.Add(time.Second)
		assert.Equal(t, test.isNewer, isNewerThan(&test.command, erasedAt), name)
	}
}

func TestARepeatedErasureSparesUncommittedData(t *testing.T) {
	t.Parallel()
	s := &commandHandler{hasLiveKeys: func(*personal.Key) (bool, error) { return false, nil }}
	key := personal.Key{Subject: "ada", Address: event.Address{Aggregate: "guest", Stream: "ada"}}
	part := &partition{}
	require.NoError(t, s.checkNoNewerData(part, &key))

	part.overlay.keys = []personal.Key{key}
	assert.ErrorContains(t, s.checkNoNewerData(part, &key), "newer data in guest/ada")
}
