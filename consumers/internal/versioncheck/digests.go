package versioncheck

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// maxRecordingWait is how long a check waits until the running release has recorded digests for new event types.
const maxRecordingWait = 10 * time.Second

// compareDigests compares the results for the recorded samples. found tells which event types the history has.
func (r *run) compareDigests(ctx context.Context, found *sample) error {
	const partOfBudget, retryPause = 4, 200 * time.Millisecond
	waitEnd := time.Now().Add(min(maxRecordingWait, r.budget/partOfBudget))
	for {
		recordings, err := readRecordings(ctx, r.DB)
		if err != nil {
			return err
		}

		if len(recordings) == 0 && len(r.Projections)+len(r.Indexes) > 0 && len(found.streams) > 0 {
			r.leaveOut("the custom projections and indexes", "no earlier release has recorded digests")
		}

		if len(recordings) == 0 {
			return nil
		}

		lacking := recordings[0].lackingTypes(found)
		if len(lacking) == 0 || time.Now().After(waitEnd) {
			for _, t := range lacking {
				r.leaveOut("the event type "+t.name+" in the digests", "the recorded sample has no such event")
			}

			return r.compareRecordings(ctx, recordings)
		}

		if err := backoff.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// compareRecordings compares each subject with the first of the recordings that has it.
func (r *run) compareRecordings(ctx context.Context, recordings []*recording) error {
	subjects, err := r.subjects(ctx, r.DB)
	if err != nil {
		return err
	}

	loaded := map[*recording][]*stream{}
	for _, s := range subjects {
		source, recorded := findResult(recordings, s)
		if source == nil || len(source.Streams) == 0 {
			continue
		}

		if _, isLoaded := loaded[source]; !isLoaded {
			if loaded[source], err = source.load(ctx, r.DB, r.Types); err != nil {
				return err
			}
		}

		err := r.compareSubject(ctx, s, source, recorded, loaded[source])
		if isTimeout(err) {
			r.leaveOut("the digests of "+s.number.owner, outOfTime)
		} else if err != nil {
			r.leaveOut("the digests of "+s.number.owner, usercode.RedactError(err).Error())
		}
	}

	return nil
}

func findResult(recordings []*recording, s subject) (*recording, recordedResult) {
	for _, candidate := range recordings {
		for _, key := range s.keys {
			if recorded, exists := candidate.Results[key]; exists {
				return candidate, recorded
			}
		}
	}

	return nil, recordedResult{}
}

// aspect is one of the two checksums of a digest.
type aspect struct {
	field   string
	isKeyed bool
}

func (a aspect) in(digests map[string]digest) string {
	if a.isKeyed {
		return digests[a.field].Keyed
	}

	return digests[a.field].Values
}

// compareSubject refuses the program if its results differ. An error is the reason why they cannot be compared.
func (r *run) compareSubject(
	ctx context.Context, s subject, source *recording, recorded recordedResult, loaded []*stream,
) error {
	if recorded.Problem != "" {
		return errors.New(recorded.Problem)
	}

	if err := checkMigrations(s.model, recorded.Migrations); err != nil {
		return err
	}

	streams, err := source.streamsOf(s, recorded, loaded)
	if err != nil {
		return err
	}

	limited, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	out, err := s.compute(limited, streams)
	if err != nil {
		return err
	}

	current := out.digests()
	differing := differingAspects(s, recorded.Digests, current, out)
	if len(differing) == 0 {
		return nil
	}

	isChanged, err := repeat(ctx, func() (bool, error) {
		again, err := s.compute(ctx, streams)
		digests := again.digests()
		differing = slices.DeleteFunc(differing, func(a aspect) bool { return a.in(digests) != a.in(current) })
		return len(differing) > 0, err
	})
	if isChanged {
		r.refuse(s.number, differing[0].field)
	}

	return err
}

// differingAspects compares the digests of a subject. out has the values of the current ones.
func differingAspects(s subject, recorded, current map[string]digest, out output) (differing []aspect) {
	isTable := s.model != nil
	names := maps.Clone(current)
	if !isTable { // A migration can drop a column, but the documents of an index keep a field.
		maps.Copy(names, recorded)
	}

	for _, name := range slices.Sorted(maps.Keys(names)) {
		old, existed := recorded[name]
		f := cmp.Or(out[name], &field{})
		switch {
		case isTable && hasToday(f.values), !existed && f.isBlank():
		case old.Values != current[name].Values:
			differing = append(differing, aspect{field: name})
		case isTable && hasToday(f.keys), old.KeyName != current[name].KeyName:
		case old.Keyed != current[name].Keyed:
			differing = append(differing, aspect{field: name, isKeyed: true})
		}
	}

	return differing
}

// changesRows matches the statements with which a migration can adapt existing rows to new handlers.
var changesRows = regexp.MustCompile(`(?i)\b(update(\s+\S+){1,4}\s+set|(insert|merge)\s+into|delete\s+from|truncate|` +
	`rename|alter(\s+\S+){1,4}\s+type|create\s+table(\s+\S+){1,4}\s+as)\b`)

// checkMigrations fails if a projection has a new migration that changes rows. The live rows can then be right for
// handlers with other results. recorded names the earlier migrations. model may be nil.
func checkMigrations(model readmodel.ReadModel, recorded []string) error {
	if model == nil {
		return nil
	}

	for _, name := range readmodel.MigrationNames(model) {
		statements, err := upSection(model.Migrations(), name)
		if err != nil {
			return err
		}

		if !slices.Contains(recorded, name) && changesRows.MatchString(statements) {
			return errors.New("its new migration " + name + " changes existing rows")
		}
	}

	return nil
}
