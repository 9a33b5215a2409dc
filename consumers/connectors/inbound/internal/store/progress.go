package store

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// Progress is the point up to which a topic has been read. The zero value means that reading has not begun.
type Progress struct {
	TopicID [16]byte
	// Positions contains the position in each partition. It lacks partitions that were added since.
	Positions []foreigntopic.Position
	// ReplayEnds contains, for each partition, the offset before which an operator has made the records be read again.
	// It may lack partitions.
	ReplayEnds []int64
	Stamp
}

// Stamp relates a progress to the state of Kafka, so that a loss on either side can be detected.
type Stamp struct {
	// Revision grows whenever the positions change, or a stored record is done.
	Revision int64
	// LastLoss is the generation of the log's last loss of events that an operator has considered, or 0.
	LastLoss int64
	// Interventions counts the seeks. The store maintains it.
	Interventions int64
}

// In returns the position in a partition. A new partition begins at offset 0.
func (p Progress) In(partition int) foreigntopic.Position {
	if partition < len(p.Positions) {
		return p.Positions[partition]
	}

	return foreigntopic.Position{Epoch: foreigntopic.NoEpoch}
}

// ReplayEndIn returns the entry of ReplayEnds for a partition, or 0.
func (p Progress) ReplayEndIn(partition int) int64 {
	if partition < len(p.ReplayEnds) {
		return p.ReplayEnds[partition]
	}

	return 0
}

// toColumns returns positions as the columns offsets and epochs.
func toColumns(positions []foreigntopic.Position) (offsets []int64, epochs []int32) {
	for _, at := range positions {
		offsets = append(offsets, at.Offset)
		epochs = append(epochs, at.Epoch)
	}

	return offsets, epochs
}

// fromColumns reverses toColumns. Epochs may be missing.
func fromColumns(offsets []int64, epochs []int32) (positions []foreigntopic.Position) {
	for partition, offset := range offsets {
		at := foreigntopic.Position{Offset: offset, Epoch: foreigntopic.NoEpoch}
		if partition < len(epochs) {
			at.Epoch = epochs[partition]
		}

		positions = append(positions, at)
	}

	return positions
}

// FirstStart describes the first start of an inbound that reads only new records, but could not find the end of its
// topic then. The zero value means that there was no such start.
type FirstStart struct {
	Topic string
	// NewSince is the time of the start. It is zero if the topic did not exist, so that all of its records are new.
	NewSince time.Time
}

// State describes an inbound topic.
type State struct {
	Progress
	FirstStart FirstStart
	// Doubt is a reason to wait for an operator that Kafka does not show any more, or "". Seek clears it.
	Doubt string
	// Age is the time since an owner last knew that this state was the latest one. It is nil if none ever has.
	Age *time.Duration
	// Owner is the process that has the lease, and Problem is the reason why it cannot go on. Both are empty if no
	// process has the lease.
	Owner, Problem string
}

// IsEmpty reports whether nothing shows that the inbound has ever started.
func (s State) IsEmpty() bool { return s.Positions == nil && s.FirstStart.Topic == "" }

// State returns the current state.
func (s *Store) State(ctx context.Context) (state State, err error) {
	err = s.transact(ctx, "read the progress", func(t tables) error {
		state, err = s.readState(ctx, t)
		return err
	})
	return state, err
}

func (s *Store) readState(ctx context.Context, t tables) (State, error) {
	var (
		state       State
		topicID     []byte
		offsets     []int64
		epochs      []int32
		newSince    *time.Time
		leased      bool
		hasLostJobs bool
	)
	err := t.queryRow(ctx, `SELECT topic_id, offsets, epochs, revision, last_loss, interventions, awaited_topic,
			new_since, owner, problem, lease_until > now(), now() - verified_at, doubt, replay_ends,
			coalesce(jobs_identity <> (SELECT id FROM {meta}.identity), false)
		FROM {s}.inbounds WHERE name = $1`, s.name).
		Scan(&topicID, &offsets, &epochs, &state.Revision, &state.LastLoss, &state.Interventions,
			&state.FirstStart.Topic, &newSince, &state.Owner, &state.Problem, &leased, &state.Age, &state.Doubt,
			&state.ReplayEnds, &hasLostJobs)
	if errors.Is(err, pgx.ErrNoRows) {
		return State{}, nil
	}

	copy(state.TopicID[:], topicID)
	state.Positions = fromColumns(offsets, epochs)
	if newSince != nil {
		state.FirstStart.NewSince = *newSince
	}
	if hasLostJobs {
		state.Doubt = cmp.Or(state.Doubt,
			"PostgreSQL has lost the table of jobs, and any waiting or dead records with it")
	}
	if !leased {
		state.Owner = ""
		state.Problem = ""
	}

	return state, err
}

// NoteFirstStart stores the first start of an inbound without progress. A later start with the same topic replaces it
// only if that start has found the topic missing.
func (s *Store) NoteFirstStart(ctx context.Context, first FirstStart) error {
	var newSince *time.Time
	if !first.NewSince.IsZero() {
		newSince = &first.NewSince
	}

	return s.transact(ctx, "store the first start", func(t tables) error {
		_, err := t.exec(ctx, `INSERT INTO {s}.inbounds AS i (name, awaited_topic, new_since) VALUES ($1, $2, $3)
			ON CONFLICT (name) DO UPDATE SET awaited_topic = excluded.awaited_topic, new_since = excluded.new_since
			WHERE i.offsets IS NULL AND (i.awaited_topic <> excluded.awaited_topic OR excluded.new_since IS NULL)`,
			s.name, first.Topic, newSince)
		return err
	})
}

// Begin stores the progress of an inbound that has none. Otherwise it does nothing.
func (s *Store) Begin(ctx context.Context, first Progress) error {
	return s.transact(ctx, "store the first offsets", func(t tables) error {
		state, err := s.lockState(ctx, t)
		if err != nil || state.Positions != nil {
			return err
		}

		first.Revision = max(first.Revision, state.Revision) // The lease would end at a lower revision.
		return t.writeProgress(ctx, s.name, first)
	})
}

// Seek replaces the progress with the result of move. It also ends the current lease, so that the owner starts again
// at the new positions. reread contains, by partition, the offset from which records are read again. The
// waiting records of these partitions are deleted, so the earlier ones are skipped. Seek returns the new value of
// Stamp.Interventions.
func (s *Store) Seek(
	ctx context.Context, move func(current Progress) Progress, reread map[int]int64,
) (interventions int64, err error) {
	err = s.transact(ctx, "change the offsets", func(t tables) error {
		state, err := s.lockState(ctx, t)
		if err != nil {
			return err
		}

		if err := t.writeProgress(ctx, s.name, move(state.Progress)); err != nil {
			return err
		}

		if err := s.discardWaiting(ctx, t, state.TopicID, slices.Collect(maps.Keys(reread))); err != nil {
			return err
		}

		// lease_until remains, so that the status shows an owner until the lease has been acquired again.
		return t.queryRow(ctx, `UPDATE {s}.inbounds SET lease = NULL, problem = '', doubt = '',
			interventions = interventions + 1 WHERE name = $1 RETURNING interventions`, s.name).Scan(&interventions)
	})
	return interventions, err
}

// SetDoubt makes the inbound wait for an operator, for the given reason. It also ends the current lease.
func (s *Store) SetDoubt(ctx context.Context, reason string) error {
	return s.transact(ctx, "store a reason to wait", func(t tables) error {
		_, err := t.exec(ctx, `INSERT INTO {s}.inbounds (name, doubt) VALUES ($1, $2)
			ON CONFLICT (name) DO UPDATE SET doubt = excluded.doubt, lease = NULL`, s.name, reason)
		return err
	})
}

func (s *Store) lockState(ctx context.Context, t tables) (State, error) {
	if err := s.lock(ctx, t); err != nil {
		return State{}, err
	}

	return s.readState(ctx, t)
}

func (t tables) writeProgress(ctx context.Context, inbound string, progress Progress) error {
	offsets, epochs := toColumns(progress.Positions)
	_, err := t.exec(ctx, `INSERT INTO {s}.inbounds
			(name, topic_id, offsets, epochs, revision, last_loss, replay_ends, jobs_identity)
		VALUES ($1, $2, $3, $4, $5, $6, $7, (SELECT id FROM {meta}.identity))
		ON CONFLICT (name) DO UPDATE
		SET topic_id = $2, offsets = $3, epochs = $4, revision = $5, last_loss = $6, replay_ends = $7,
			jobs_identity = excluded.jobs_identity`,
		inbound, progress.TopicID[:], offsets, epochs, progress.Revision, progress.LastLoss, progress.ReplayEnds)
	return err
}
