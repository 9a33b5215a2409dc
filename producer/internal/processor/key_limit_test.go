package processor

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/cleartext"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// crowds derives many subjects from a small command. The name is the number of events, and the country is the number
// of subjects in each event.
var crowds = aggregates.MustTypeOf(decider.New[*hotelv1.Guest]("account",
	decider.Handle(func(
		_ decider.CommandInfo, _ *hotelv1.Guest, cmd *hotelv1.Register,
	) (events decider.Events, _ error) {
		eventCount, _ := strconv.Atoi(cmd.Name)
		subjectCount, _ := strconv.Atoi(cmd.Country)
		booked := &hotelv1.Booked{}
		for i := range subjectCount {
			booked.Companions = append(booked.Companions, &hotelv1.Companion{GuestId: strconv.Itoa(i), Name: "Ada"})
		}

		for range eventCount {
			events = append(events, booked)
		}

		return events, nil
	}),
	decider.Apply(func(*hotelv1.Guest, *hotelv1.Booked) {})))

// countingCipher creates one key for each personal field of a Booked, and records the largest call of StoreKeys.
type countingCipher struct {
	cleartext.Cipher

	mu      sync.Mutex
	largest int
}

func (*countingCipher) Encrypt(e *event.Envelope, _ *personal.Marks) (body []byte, keys []personal.Key, err error) {
	var booked hotelv1.Booked
	err = codec.Unmarshal(e.ContentType, e.Data, &booked)
	personal.Each(&booked, func(protoreflect.Message, personal.Mark) { keys = append(keys, personal.Key{}) })
	return e.Data, keys, err
}

func (c *countingCipher) StoreKeys(_ context.Context, keys []personal.Key) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.largest = max(c.largest, len(keys))
	return nil
}

// newCrowdEnv returns an environment for crowds, and a function that starts its processor.
func newCrowdEnv(t *testing.T, cipher *countingCipher) (env *testEnv, start func()) {
	env = newTestEnv(t, 1)
	env.typ = crowds
	return env, func() { env.startProcessor(func(cfg *Config) { cfg.Cipher = cipher }) }
}

var crowdCommand = wire.Command{Stream: "a", Type: "hotel.v1.Register"}

func crowdBody(events, subjects int) []byte {
	return []byte(`{"name":"` + strconv.Itoa(events) + `","country":"` + strconv.Itoa(subjects) + `"}`)
}

func TestKeysOfACommandAreLimited(t *testing.T) {
	env, start := newCrowdEnv(t, &countingCipher{})
	start()
	commands := env.publisher()
	for name, tc := range map[string]struct {
		events, subjects int
		wantCode         string
	}{
		"at the limit":             {1, 1000, ""},
		"at the limit in 4 events": {4, 250, ""},
		"one large event":          {1, 12_000, wire.CodeEventTooLarge},
		"many small events":        {1001, 1, wire.CodeEventTooLarge},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tc.wantCode, env.do(commands, crowdCommand, crowdBody(tc.events, tc.subjects)).Code)
		})
	}
}

func TestKeysOfATransactionAreLimited(t *testing.T) {
	cipher := &countingCipher{}
	env, start := newCrowdEnv(t, cipher)
	commands := env.publisher()
	for range 80 {
		_, err := commands.Publish(env.context(time.Minute), crowdCommand, "account", codec.ContentTypeJSON,
			crowdBody(1, 1000))
		require.NoError(t, err)
	}

	start()
	require.EqualValues(t, 81, env.do(commands, crowdCommand, crowdBody(1, 1)).Version, "each command has one event")

	cipher.mu.Lock()
	defer cipher.mu.Unlock()
	require.LessOrEqual(t, cipher.largest, 20_000, "the keys of one transaction")
}
