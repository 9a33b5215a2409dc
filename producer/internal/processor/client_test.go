package processor

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/account"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

// A client uses the aggregate's own types for commands and states. A rejection is returned as an error, together with
// the state that caused it.
func TestClient(t *testing.T) {
	l := newTestEnv(t, 2)
	spec := account.Aggregate
	typ, err := aggregates.TypeOf(spec)
	if err != nil {
		t.Fatal(err)
	}

	l.startProcessor(func(c *Config) { c.Types = []*aggregates.Type{typ} })
	accounts, err := producer.NewClient(l.publicPublisher(), spec)
	if err != nil {
		t.Fatal(err)
	}

	ctx := l.context(30 * time.Second)
	for _, tc := range []struct {
		name     string
		amount   int64
		options  []producer.CommandOption
		code     string
		version  event.Version
		balance  int64
		replayed bool
	}{
		{
			"conflict before there is one", 1,
			[]producer.CommandOption{producer.IfVersion(3)},
			wire.CodeVersionConflict, 0, 0, false,
		},
		{"accepted", 7, []producer.CommandOption{producer.WithID("first"), producer.IfVersion(0)}, "", 1, 7, false},
		{"repeated", 7, []producer.CommandOption{producer.WithID("first"), producer.IfVersion(0)}, "", 1, 7, true},
		{
			"the ID of another", 8,
			[]producer.CommandOption{producer.WithID("first")},
			wire.CodeCommandIDReused, 1,
			0, false,
		},
		{"conflict", 7, []producer.CommandOption{producer.IfVersion(0)}, wire.CodeVersionConflict, 1, 7, false},
		{"rejected", math.MaxInt64, nil, account.CodeAmountTooLarge, 1, 7, false},
		{"accepted again", 1, nil, "", 2, 8, false},
	} {
		got, err := accounts.Do(ctx, "a-1", &benchv1.Deposit{Amount: tc.amount}, tc.options...)
		var rejected *event.Rejection
		switch {
		case tc.code == "" && err != nil, tc.code != "" && (!errors.As(err, &rejected) || rejected.Code != tc.code):
			t.Errorf("%s: %v", tc.name, err)
		case (got.State == nil) != (got.Kind == event.Invalid):
			t.Errorf("%s: the state is %v", tc.name, got.State)
		case got.Version != tc.version || got.State.GetBalance() != tc.balance || got.Replayed != tc.replayed ||
			got.CommandID == "":
			t.Errorf("%s: %+v", tc.name, got)
		}
	}

	if got, err := accounts.Do(ctx, "a-2", &benchv1.Deposit{}); err != nil || got.Version != 1 || got.State == nil {
		t.Errorf("a state that is encoded in zero bytes: %+v, %v", got, err)
	}

	if _, err := accounts.Do(ctx, "no stream", &benchv1.Deposit{}); !errors.Is(err, event.ErrInvalid) {
		t.Errorf("invalid stream ID: got %v, want ErrInvalid", err)
	}

	spec = decider.New[*benchv1.AccountState]("other", decider.Handle(account.Deposit))
	if _, err := producer.NewClient(l.publicPublisher(), spec); !errors.Is(err, event.ErrConfig) {
		t.Errorf("aggregate that the publisher is not configured for: got %v, want ErrConfig", err)
	}
}

func (l *testEnv) publicPublisher() *producer.Publisher {
	l.t.Helper()
	cfg := producer.PublisherConfig{Kafka: l.kafka, Aggregates: []string{"account"}, Logger: quiet}
	publisher, err := producer.NewPublisher(l.context(10*time.Second), cfg)
	require.NoError(l.t, err)
	l.t.Cleanup(publisher.Close)
	return publisher
}

func TestPublishWithoutWaiting(t *testing.T) {
	l := newTestEnv(t, 2)
	publisher := l.publicPublisher()
	ctx := l.context(30 * time.Second)
	deposit := &benchv1.Deposit{Amount: 5}

	id, err := producer.Publish(ctx, publisher, account.Aggregate, "ada", deposit)
	require.NoError(t, err, "no processor runs yet")

	l.startProcessor(func(c *Config) { c.Types = []*aggregates.Type{aggregates.MustTypeOf(account.Aggregate)} })
	accounts, err := producer.NewClient(publisher, account.Aggregate)
	require.NoError(t, err)
	repeated, err := accounts.Do(ctx, "ada", deposit, producer.WithID(id))
	require.NoError(t, err)
	require.True(t, repeated.Replayed, "the published command must have been accepted")
}
