package versioncheck

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

const (
	// recordingFormat must be raised whenever the same program gets other digests. A check ignores other formats.
	recordingFormat = 1
	// maxRecordings is the number of executables whose recordings are kept.
	maxRecordings = 10
)

// recording contains the digests of an executable's results for a sample. It is a row of the table "digests".
type recording struct {
	Format     int              `json:"format"`
	Executable string           `json:"executable"`
	Streams    []recordedStream `json:"streams"`
	// Types are the event types in those streams that all subjects had reached, in the form of eventType.String.
	Types []string `json:"types"`
	// StandIns is the argument of loadStreams.
	StandIns []string `json:"standIns"`
	// Results has an entry for each key of each subject.
	Results map[string]recordedResult `json:"results"`

	// ahead contains the streams that a subject had not reached. It is not stored.
	ahead map[event.Address]bool
}

// recordedStream is a stream of a recording's sample.
type recordedStream struct {
	Log      string          `json:"log"`
	Key      event.StreamKey `json:"key"`
	Version  event.Version   `json:"version"`
	Checksum string          `json:"checksum"`
}

func (s recordedStream) address() event.Address { return s.Key.In(s.Log) }

// recordedResult is the result of a subject.
type recordedResult struct {
	// Problem is the reason why there are no digests, or empty.
	Problem string `json:"problem,omitempty"`
	// Skipped contains the addresses of the streams that the subject had not applied, or at which it has failed. A
	// release that corrects such a failure needs no higher number, because the events are dead letters.
	Skipped []string `json:"skipped,omitempty"`
	// Migrations names the migration files of a projection.
	Migrations []string          `json:"migrations,omitempty"`
	Digests    map[string]digest `json:"digests"`
}

// readRecordings returns the recordings, the latest first.
func readRecordings(ctx context.Context, db pg.DB) ([]*recording, error) {
	rows, _ := db.Query(ctx, `SELECT recording FROM {meta}.digests WHERE recording->'format' = to_jsonb($1::int)
		ORDER BY recorded_at DESC`, recordingFormat)
	recordings, err := pgx.CollectRows(rows, pgx.RowTo[*recording])
	if pg.IsMissing(pg.SQLState(err)) {
		return nil, nil
	}

	return recordings, err
}

// write replaces the recording of the same executable, and deletes those of the oldest executables.
func (r *recording) write(ctx context.Context, db pg.DB) error {
	encoded, err := json.Marshal(r)
	if err != nil {
		return err
	}

	_, err = db.Exec(ctx, `INSERT INTO {meta}.digests (executable, recording) VALUES ($1, $2::text::jsonb)
		ON CONFLICT (executable) DO UPDATE SET recording = excluded.recording, recorded_at = now()`,
		r.Executable, string(projection.CleanJSON(encoded)))
	if err != nil {
		return err
	}

	_, err = db.Exec(ctx, `DELETE FROM {meta}.digests WHERE executable IN (
		SELECT executable FROM {meta}.digests ORDER BY recorded_at DESC OFFSET $1)`, maxRecordings)
	return err
}

// Forget deletes all recordings. Call it after discarding everything that has been computed from events.
func Forget(ctx context.Context, db pg.DB) error {
	_, err := db.Exec(ctx, `DELETE FROM {meta}.digests`)
	return err
}

// lackingTypes returns the event types that another sample has, but that of the recording lacks.
func (r *recording) lackingTypes(other *sample) (lacking []eventType) {
	for t := range other.events {
		if !slices.Contains(r.Types, t.String()) {
			lacking = append(lacking, t)
		}
	}

	return lacking
}

// load returns the streams of the sample that are unchanged, and that the program can read.
func (r *recording) load(ctx context.Context, db pg.DB, types []*aggregates.Type) ([]*stream, error) {
	var prefixes []readstore.StreamPrefix
	checksums := map[event.Address]string{}
	for _, s := range r.Streams {
		prefixes = append(prefixes, readstore.StreamPrefix{Address: s.address(), Version: s.Version})
		checksums[s.address()] = s.Checksum
	}

	streams, err := loadStreams(ctx, db, types, prefixes, r.StandIns)
	return slices.DeleteFunc(streams, func(s *stream) bool { return s.checksum != checksums[s.address] }), err
}

// streamsOf returns those of the loaded streams from which a result was computed. It fails if one of them is missing.
func (r *recording) streamsOf(s subject, result recordedResult, loaded []*stream) ([]*stream, error) {
	var streams []*stream
	for _, recorded := range r.Streams {
		address := recorded.address()
		if slices.Contains(result.Skipped, address.String()) || !s.reads(address) {
			continue
		}

		i := slices.IndexFunc(loaded, func(candidate *stream) bool { return candidate.address == address })
		if i < 0 {
			return nil, errors.New("the program cannot read the sample's events of " + address.String())
		}

		streams = append(streams, loaded[i])
	}

	return streams, nil
}
