package decider_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

func TestARefusalCreatesNoStream(t *testing.T) {
	refused := decidertest.Given(t, lending.Accounts, &lendingv1.Bounced{}, &lendingv1.Bounced{})
	refused.ThenState(&lendingv1.Account{})
	refused.When(&lendingv1.Book{}).ThenRejected("account_unknown")
	refused.When(&lendingv1.Open{Iban: "DE-a"}).Then(&lendingv1.Opened{Iban: "DE-a"}).
		When(&lendingv1.Open{Iban: "DE-a"}).ThenRejected("account_exists")

	// A stream can exist with an empty state, and a refusal does not end that.
	decidertest.NewStreams(t, lending.Accounts).
		Given(lending.Accounts, "a", &lendingv1.Relayed{}, &lendingv1.Bounced{}).
		When(lending.Accounts, "a", &lendingv1.Open{Iban: "DE-a"}).ThenRejected("account_exists")
}

func TestATransactionSeesNoStreamAfterARefusal(t *testing.T) {
	var versions []event.Version
	accounts := lending.Accounts.With(decider.Transaction(func(tx *decider.Tx, _ *lendingv1.Transfer) error {
		state, version := lending.Accounts.Read(tx, tx.Stream)
		assert.True(t, proto.Equal(&lendingv1.Account{}, state))
		if _, err := lending.Accounts.Do(tx, tx.Stream, &lendingv1.Open{Iban: "DE-a"}); err != nil {
			return err
		}

		_, created := lending.Accounts.Read(tx, tx.Stream)
		versions = []event.Version{tx.Version, version, created}
		return nil
	}))

	decidertest.NewStreams(t, accounts).Given(accounts, "a", &lendingv1.Bounced{}).
		Do(accounts, "a", &lendingv1.Transfer{})
	assert.Equal(t, []event.Version{0, 0, 2}, versions)
}

func TestAStoredStateKeepsItsAbsence(t *testing.T) {
	typ := aggregates.MustTypeOf(lending.Accounts)
	data, err := typ.Codec.EncodeState(nil, typ.Evolve(typ.Initial(), &lendingv1.Bounced{}))
	require.NoError(t, err)
	state, err := typ.Codec.DecodeState(data)
	require.NoError(t, err)

	assert.False(t, aggregates.Snapshot{State: state, Version: 1}.Exists())
	assert.Nil(t, typ.View(state))
}

func TestThePersonalDataOfARefusalIsErased(t *testing.T) {
	typ := aggregates.MustTypeOf(hotel.Guests.With(decider.Refusal[*hotelv1.Registered]()))
	state := typ.Evolve(typ.Initial(), &hotelv1.Registered{Name: "Ada"})

	events, err := typ.Decide(wire.Command{Stream: "g-1", Version: 1}, &cqrsflowv1.Forget{}, state)
	require.NoError(t, err)
	require.Len(t, events, 1)
	assert.True(t, aggregates.IsAbsent(typ.Evolve(state, events...)), "an erasure creates no stream")
}

func TestAnErasureDoesNotChangeWhetherAStreamExists(t *testing.T) {
	var versions []event.Version
	guests := hotel.Guests.With(decider.Refusal[*hotelv1.Noted](),
		decider.Handle(func(c decider.CommandInfo, _ *hotelv1.Guest, _ *hotelv1.Note) (decider.Events, error) {
			versions = append(versions, c.Version)
			return nil, nil
		}))

	decidertest.NewStreams(t, guests).Given(guests, "g-1", &hotelv1.Noted{}).Do(guests, "g-1", &hotelv1.Note{Text: "a"})
	assert.Equal(t, []event.Version{0}, slices.Compact(versions))
}

func TestAStepRecordsARefusalOfAMissingStream(t *testing.T) {
	accounts := lending.Accounts.With(decider.Records[*lendingv1.Bounced](),
		decider.Transaction(func(tx *decider.Tx, _ *lendingv1.Transfer) error {
			_, err := lending.Accounts.Do(tx, tx.Stream, &lendingv1.Bounced{})
			return err
		}))

	decidertest.NewStreams(t, accounts).When(accounts, "a", &lendingv1.Transfer{}).
		Then(decidertest.In(accounts, "a", &lendingv1.Bounced{}))
}
