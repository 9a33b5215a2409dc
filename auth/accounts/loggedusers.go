package accounts

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/user"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

// readLoggedUsers returns what the events of the aggregate "user" say about each user, by ID. It reads Kafka, because
// the read models are incomplete after a loss.
func readLoggedUsers(ctx context.Context, client *kgo.Client, prefix string) (map[string]accountdb.LoggedUser, error) {
	topic := topology.TopicsOf(prefix, user.Name).Events
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("%w: list the offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	users := map[string]accountdb.LoggedUser{}
	var names record.Names
	visit := func(r *kgo.Record) error {
		var e event.Envelope
		err := record.ParseEvent(r, user.Name, &names, &e)
		if errors.Is(err, wire.ErrForeign) {
			return nil
		}
		if err != nil {
			return err
		}

		return applyLogged(users, &e)
	}
	for partition, end := range ends[topic] {
		span := partitionlog.Span{Topic: topic, Partition: partition, To: end.Offset}
		if err := partitionlog.Read(ctx, client, span, nil, visit); err != nil {
			return nil, err
		}
	}

	return users, nil
}

// applyLogged replaces the entry of an event's user. Each event has the complete state.
func applyLogged(users map[string]accountdb.LoggedUser, e *event.Envelope) (err error) {
	id := string(e.Stream)
	switch e.Type {
	case codec.NameOf[*userv1.UserRegistered]():
		var body userv1.UserRegistered
		err = codec.Unmarshal(e.ContentType, e.Data, &body)
		users[id] = accountdb.LoggedUser{Version: body.GetAccountVersion(), Roles: body.GetRoles()}
	case codec.NameOf[*userv1.UserChanged]():
		var body userv1.UserChanged
		err = codec.Unmarshal(e.ContentType, e.Data, &body)
		users[id] = accountdb.LoggedUser{Version: body.GetAccountVersion(), Roles: body.GetRoles()}
	case codec.NameOf[*userv1.UserErased]():
		users[id] = accountdb.LoggedUser{ErasedAt: e.RecordedTime}
	}

	return err
}
