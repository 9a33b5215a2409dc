package producer_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer"
)

// failing returns err for every command.
type failing struct {
	transport.Transport
	err error
}

func (failing) Partitions(string) int32 { return 1 }

func (f failing) Do(context.Context, wire.Command, string, string, []byte) (wire.Outcome, error) {
	return wire.Outcome{}, f.err
}

func TestErrorsOfAClientHaveOneCategory(t *testing.T) {
	var publisher producer.Publisher
	hidden.Set[transport.Transport](&publisher,
		failing{err: errors.Join(event.ErrOutcomeUnknown, event.ErrUnavailable)})
	client, err := producer.NewClient(&publisher, order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	_, err = client.Do(t.Context(), "o-1", &orderv1.PayOrder{})
	if !errors.Is(err, event.ErrOutcomeUnknown) || errors.Is(err, event.ErrUnavailable) {
		t.Errorf("got %v, want an error that matches only ErrOutcomeUnknown", err)
	}
}

// newerRelease accepts every command, with a state that has the field 77.
type newerRelease struct{ failing }

func (newerRelease) Do(context.Context, wire.Command, string, string, []byte) (wire.Outcome, error) {
	state := protowire.AppendVarint(protowire.AppendTag(nil, 77, protowire.VarintType), 90)
	return wire.Outcome{Aggregate: "order", Kind: event.Accepted, Version: 1, State: state}, nil
}

// The caller would otherwise act on an empty state.
func TestAnApplicationGetsNoStateThatItKnowsOnlyInPart(t *testing.T) {
	var publisher producer.Publisher
	hidden.Set[transport.Transport](&publisher, newerRelease{})
	client, err := producer.NewClient(&publisher, order.Aggregate)
	require.NoError(t, err)

	_, err = client.Do(t.Context(), "o-1", &orderv1.PayOrder{})
	require.ErrorIs(t, err, event.ErrOutcomeUnknown)
	require.ErrorContains(t, err, "field 77")
}

// deciding gives every command the same outcome.
type deciding struct {
	failing
	outcome wire.Outcome
}

func (d deciding) Do(context.Context, wire.Command, string, string, []byte) (wire.Outcome, error) {
	return d.outcome, nil
}

func TestAReleaseMismatchIsNoRejection(t *testing.T) {
	send := func(kind event.Kind, code string, command proto.Message) error {
		var publisher producer.Publisher
		outcome := wire.Outcome{Aggregate: "order", Kind: kind, Code: code}
		hidden.Set[transport.Transport](&publisher, deciding{outcome: outcome})
		client, err := producer.NewClient(&publisher, order.Aggregate)
		require.NoError(t, err)

		_, err = client.Do(t.Context(), "o-1", command)
		return err
	}

	for code, kind := range map[string]event.Kind{
		wire.CodeUnknownCommand: event.Invalid,
		wire.CodeUnknownField:   event.Invalid,
		wire.CodeNotPrepared:    event.Invalid,
		wire.CodeStreamTooNew:   event.Invalid,
		wire.CodePoliciesDiffer: event.Denied,
	} {
		err := send(kind, code, &orderv1.PayOrder{})
		require.ErrorIs(t, err, event.ErrUnavailable, code)
		require.NotErrorAs(t, err, new(*event.Rejection), code)

		err = send(event.Rejected, code, &orderv1.PayOrder{})
		require.ErrorAs(t, err, new(*event.Rejection), "a handler's own code %s", code)
	}

	err := send(event.Invalid, wire.CodeUnknownCommand, &orderv1.OrderPaid{})
	require.ErrorAs(t, err, new(*event.Rejection), "a message that is no command in the sender's release either")
}

func TestAFailureOfTheHandlerIsNoRejection(t *testing.T) {
	for _, code := range []string{wire.CodeInternal, wire.CodeStreamUndecodable, wire.CodeOutsideBoundary} {
		var publisher producer.Publisher
		outcome := wire.Outcome{Aggregate: "order", Kind: event.Rejected, Code: code}
		hidden.Set[transport.Transport](&publisher, deciding{outcome: outcome})
		client, err := producer.NewClient(&publisher, order.Aggregate)
		require.NoError(t, err)

		result, err := client.Do(t.Context(), "o-1", &orderv1.PayOrder{})

		require.NotErrorAs(t, err, new(*event.Rejection), code)
		require.ErrorIs(t, err, event.ErrInternal, code)
		require.Equal(t, code, result.Code)
	}
}
