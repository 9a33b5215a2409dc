package store

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
)

// Progress is the point up to which a topic has been read. The zero value means that reading has not begun.
type Progress struct {
	TopicID [16]byte
	// Offsets contains the next offset of each partition. It lacks partitions that were added since.
	Offsets []int64
}

// State describes an inbound topic.
type State struct {
	Progress
	// Owner is the process that has the lease, and Problem is the reason why it cannot go on. Both are empty if no
	// process has the lease.
	Owner, Problem string
}

// State returns the current state.
func (s *Store) State(ctx context.Context) (state State, err error) {
	err = s.transact(ctx, "read the progress", func(t tables) error {
		state, err = s.readState(ctx, t)
		return err
	})
	return state, err
}

func (s *Store) readState(ctx context.Context, t tables) (State, error) {
	var state State
	var topicID []byte
	var leased bool
	err := t.queryRow(ctx,
		`SELECT topic_id, offsets, owner, problem, lease_until > now() FROM {s}.inbounds WHERE name = $1`, s.name).
		Scan(&topicID, &state.Offsets, &state.Owner, &state.Problem, &leased)
	if errors.Is(err, pgx.ErrNoRows) {
		return State{}, nil
	}

	copy(state.TopicID[:], topicID)
	if !leased {
		return State{Progress: state.Progress}, err
	}

	return state, err
}

// Begin stores the progress of an inbound that has none. Otherwise it does nothing.
func (s *Store) Begin(ctx context.Context, first Progress) error {
	return s.transact(ctx, "store the first offsets", func(t tables) error {
		if err := s.lock(ctx, t); err != nil {
			return err
		}

		_, err := t.exec(ctx, `UPDATE {s}.inbounds SET topic_id = $2, offsets = $3 WHERE name = $1 AND offsets IS NULL`,
			s.name, first.TopicID[:], first.Offsets)
		return err
	})
}

// Seek replaces the progress with the result of move, unless that is nil. It then also ends the current lease, so that
// the owner starts again at the new offsets.
func (s *Store) Seek(ctx context.Context, move func(current Progress) *Progress) error {
	return s.transact(ctx, "change the offsets", func(t tables) error {
		if err := s.lock(ctx, t); err != nil {
			return err
		}

		state, err := s.readState(ctx, t)
		if err != nil {
			return err
		}

		moved := move(state.Progress)
		if moved == nil {
			return nil
		}

		// lease_until remains, so that the status shows an owner until the lease has been acquired again.
		_, err = t.exec(ctx, `UPDATE {s}.inbounds
			SET topic_id = $2, offsets = $3, lease = NULL, problem = '' WHERE name = $1`,
			s.name, moved.TopicID[:], moved.Offsets)
		return err
	})
}
