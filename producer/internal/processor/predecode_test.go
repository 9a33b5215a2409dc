package processor

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// depositRecord returns a command whose ID and stream depend on the number.
func depositRecord(number int, body []byte) *kgo.Record {
	cmd := command(fmt.Sprint("s", number), "deposit")
	cmd.ID = fmt.Sprint("c", number)
	return new(record.Encoder).Command(&cmd, accountTopics.Commands, 0, record.JSON, body)
}

func TestPredecoderReturnsOnlyValidBodies(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	tooLarge := append(amount(1), bytes.Repeat([]byte(" "), maxPredecodedBody)...)
	records := []*kgo.Record{
		depositRecord(0, amount(-1)),
		depositRecord(1, []byte("{")),
		depositRecord(2, tooLarge),
		{},
	}
	firstValid := len(records)
	for i := firstValid; i < minPredecodedCommands; i++ {
		records = append(records, depositRecord(i, amount(i)))
	}

	predecoded := new(commandHandler).startPredecoder(accountType(), records)
	predecoded.running.Wait()
	for i, rec := range records {
		if i < firstValid {
			require.Nil(t, predecoded.take(i), i)
			continue
		}

		want := &validBody{message: accountCommand{Op: "deposit", Amount: int64(i)}}
		want.digest = new(scratch).digestOf(new(command("s", "deposit")), want.message, rec.Value)
		require.Equal(t, want, predecoded.take(i))
	}

	rejecting := commandHandler{reject: rejectList{"account/s7"}}
	assert.Nil(t, rejecting.startPredecoder(accountType(), records), "a rejected command must not be validated")
}

func TestCommandsOfABacklogGetTheirOwnBodiesAndDigests(t *testing.T) {
	const commands = 3000
	l := newTestEnv(t, 1)
	var backlog []*kgo.Record
	for i := 0; i < commands; i += 2 {
		backlog = append(backlog, depositRecord(i, amount(i)), depositRecord(i+1, amount(-1)))
	}

	cl, err := kgo.NewClient(l.kafka...)
	require.NoError(t, err)
	defer cl.Close()
	require.NoError(t, cl.ProduceSync(t.Context(), backlog...).FirstErr())

	l.startProcessor()
	publisher := l.publisher()
	l.do(publisher, command("last", "nothing"), amount(0)) // waits for the backlog
	for i := 0; i < commands; i += 300 {
		repeated := command(fmt.Sprint("s", i), "deposit")
		repeated.ID = fmt.Sprint("c", i)
		outcome := l.do(publisher, repeated, amount(i))
		assert.True(t, outcome.Replayed, outcome.Message)
		assert.EqualValues(t, i, state(t, outcome).Balance)
	}

	assert.Len(t, l.events(), commands/2, "only the valid commands have events")
}
