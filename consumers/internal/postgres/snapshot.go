package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Snapshot is an unchanging view of a version of a read model, on a connection of its own.
type Snapshot struct {
	Tx      pgx.Tx
	Version int
	// Ends contains the version's checkpoints in the events topics.
	Ends []rebuild.Checkpoint

	conn *pgx.Conn
}

// Close ends the snapshot, even if ctx has ended.
func (s *Snapshot) Close(ctx context.Context) { _ = s.conn.Close(context.WithoutCancel(ctx)) }

// OpenSnapshot takes a snapshot of the active version for a verification. It has no time limit, and must be closed.
func (s *Store) OpenSnapshot(ctx context.Context, model readmodel.ReadModel) (*Snapshot, error) {
	return s.openSnapshot(ctx, model, func(versions []rebuild.Version) (int, error) {
		active, _ := rebuild.Of(versions, operator.VersionActive)
		if active.SchemaVersion != model.SchemaVersion() {
			return 0, fmt.Errorf(
				"%w: readers see version %d of %s, which belongs to another release of the program; verify it with "+
					"that release, or after the deployment",
				event.ErrInvalid, active.Number, model.Name())
		}

		return active.Number, nil
	})
}

// openSnapshot takes a snapshot of the version that choose selects.
func (s *Store) openSnapshot(
	ctx context.Context, model readmodel.ReadModel, choose func([]rebuild.Version) (int, error),
) (_ *Snapshot, err error) {
	snapshot := &Snapshot{}
	if snapshot.conn, err = pg.Connect(ctx, s.cfg); err != nil {
		return nil, pg.Unreachable(s.cfg, err)
	}
	defer func() {
		if err != nil {
			snapshot.Close(ctx)
		}
	}()

	snapshot.Tx, err = snapshot.conn.BeginTx(ctx, pgx.TxOptions{
		BeginQuery: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; " + pg.LiftTimeouts,
	})
	if err != nil {
		return nil, s.wrapError("take a snapshot of "+model.Name(), err)
	}

	versions, err := s.versionsOf(ctx, snapshot.Tx, model)
	if err != nil {
		return nil, s.wrapError("list the versions of "+model.Name(), err)
	}

	if snapshot.Version, err = choose(versions); err != nil {
		return nil, err
	}

	ends, err := s.checkpointsOf(ctx, snapshot.Tx, model.Name(), snapshot.Version)
	if err != nil {
		return nil, s.wrapError("read the checkpoints of "+model.Name(), err)
	}

	snapshot.Ends = slices.DeleteFunc(ends, func(c rebuild.Checkpoint) bool { return c.Source != readmodel.Events })
	return snapshot, nil
}
