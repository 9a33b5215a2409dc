package depot

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// WriteBack returns the subscriber that copies new events to the table of the old event store.
func WriteBack(old *pgxpool.Pool) cqrsflow.Part {
	return subscriber.Part(subscriber.Spec{Name: "write_back", BeginAt: consumers.End, On: []subscriber.Handler{
		writeBack[*depotv1.Charged](old),
		writeBack[*depotv1.ChargeReversed](old),
		writeBack[*depotv1.Closed](old),
		writeBack[*depotv1.CarriedOver](old),
	}})
}

func writeBack[E proto.Message](old *pgxpool.Pool) subscriber.Handler {
	return subscriber.On(func(ctx context.Context, e *event.Recorded, body E) error {
		data, err := protojson.Marshal(body)
		if err != nil {
			return err
		}

		inserted, err := old.Exec(ctx, `INSERT INTO events (stream_type, stream_id, version, type, data, created_at)
			VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (stream_type, stream_id, version) DO NOTHING`,
			e.Aggregate, e.Stream, e.Version, proto.MessageName(body).Name(), data, e.Time)
		if err != nil || inserted.RowsAffected() == 1 {
			return err
		}

		// The call is a repetition, unless a restore has given the version of a lost event to this event.
		var isRepetition bool
		err = old.QueryRow(ctx, `SELECT created_at = $4 FROM events
			WHERE stream_type = $1 AND stream_id = $2 AND version = $3`,
			e.Aggregate, e.Stream, e.Version, e.Time).Scan(&isRepetition)
		if err != nil || isRepetition {
			return err
		}

		return consumers.DeadLetter(errors.New("the old table has another event with this version"))
	})
}
