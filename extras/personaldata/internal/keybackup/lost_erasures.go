package keybackup

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// laterErasures contains the Forgotten events of the increments that a restore leaves out, by stream.
type laterErasures map[event.Address][]*event.Envelope

func newLaterErasures(events []*event.Envelope) laterErasures {
	byStream := laterErasures{}
	for _, e := range events {
		byStream[e.Address()] = append(byStream[e.Address()], e)
	}

	return byStream
}

// addTo adds the erasures of the events' streams to a batch. The key file does not show all of these erasures, because
// it has no keys of events that were clear text.
func (l laterErasures) addTo(batch *keystore.Erasures, events []*event.Envelope) error {
	added := map[event.Address]bool{}
	for _, e := range events {
		if added[e.Address()] {
			continue
		}

		added[e.Address()] = true
		for _, forgotten := range l[e.Address()] {
			if err := batch.Add(forgotten); err != nil {
				return err
			}
		}
	}

	return nil
}

// lastErasures contains the time of the last Forgotten event of streams, by their addresses without a boundary.
type lastErasures struct{ spill.Map[event.Address] }

func (l *lastErasures) add(forgotten *event.Envelope) {
	stream := event.Address{Tenant: forgotten.Tenant, Aggregate: forgotten.Aggregate, Stream: forgotten.Stream}
	l.Set(stream, spill.Value{forgotten.RecordedTime.UnixMicro()})
}

// covers reports whether a stream has a Forgotten event at or after a time.
func (l *lastErasures) covers(stream event.Address, erasedAt time.Time) bool {
	last, found := l.Get(stream)
	return found && erasedAt.UnixMicro() <= last[0]
}

// Recovered implements program.RecoveryHooks.Recovered.
func Recovered(ctx context.Context, system program.BackupSystem, loss program.LogLoss) (notes []string, err error) {
	if err := keystore.Migrate(ctx, system.Settings.Postgres.Database(), namesOf(system)); err != nil {
		return nil, err
	}

	return recordLostErasures(ctx, system, loss.Since, nil, &lastErasures{})
}

// recordLostErasures makes the command processors repeat the erasures that happened at or after a time, and those of
// further Forgotten events. It returns a sentence for the operator unless inLog has them all.
func recordLostErasures(
	ctx context.Context,
	system program.BackupSystem,
	since time.Time,
	forgotten []*event.Envelope,
	inLog *lastErasures,
) (notes []string, err error) {
	var further keystore.Erasures
	for _, e := range forgotten {
		if err := further.Add(e); err != nil {
			return nil, err
		}
	}

	since = since.Add(-wire.MaxClockSkew) // the erasures have the times of other machines
	database := system.Settings.Postgres.Database()
	lacking := 0
	countLacking := func(stream event.Address, erasedAt time.Time) {
		if !inLog.covers(stream, erasedAt) {
			lacking++
		}
	}
	err = keystore.RecordLostErasures(ctx, database, namesOf(system), since, &further, countLacking)
	if err := cmp.Or(err, inLog.Err()); err != nil {
		return nil, err
	}
	if lacking == 0 {
		return nil, nil
	}

	note := fmt.Sprintf("%d streams have erasures that the log may lack. Repeat these erasures, so that all "+
		"consumers get their Forgotten events. If inbound topics, reactors or subscribers derive the "+
		"erased data again, it is erased at once.", lacking)
	if system.Program.StoresForeignRecords() {
		note += " The stored records of inbound topics are clear text until they are processed or dropped."
	}

	return []string{note}, nil
}
