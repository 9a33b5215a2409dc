package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// This file keeps a read model from changing without a higher version. A migration does not run twice, and rows are
// not computed again, so such a change would silently have no effect. readmodel.Compare has the rules.
//
// The checksums of a version are stored in the SQL comment on its schema, as words of the form "<number>=<checksum>"
// for migrations, and "declared=<checksum>" for a declaration.

// declarationKey is the key of readmodel.Fingerprint.Declaration in the comment on a schema.
const declarationKey = "declared"

// erasesWord stands for readmodel.Fingerprint.Erases in that comment.
const erasesWord = "erases"

// reader is a pool or a connection.
type reader interface {
	querier
	pg.Querier
}

// CompareModels returns how the models differ from their versions in the database. Migrate fails if there is a
// conflict. CompareModels changes nothing, and finds nothing in an empty database.
func (s *Store) CompareModels(ctx context.Context, models ...readmodel.ReadModel) (readmodel.Changes, error) {
	changes, err := s.compareModels(ctx, s.pool, models)
	if pg.IsMissing(pg.SQLState(err)) {
		return readmodel.Changes{}, nil
	}

	return changes, err
}

// checkModels returns an error that wraps event.ErrConfig and names all conflicts of the models.
func (s catalog) checkModels(ctx context.Context, conn *pgx.Conn, models []readmodel.ReadModel) error {
	changes, err := s.compareModels(ctx, conn, models)
	if err != nil {
		return err
	}

	return errorOf(changes)
}

func (s catalog) compareModels(
	ctx context.Context, db reader, models []readmodel.ReadModel,
) (readmodel.Changes, error) {
	var all readmodel.Changes
	for _, model := range models {
		recorded, err := s.relevantFingerprints(ctx, db, model)
		if err != nil {
			return readmodel.Changes{}, fmt.Errorf("versions of %s: %w", model.Name(), err)
		}

		changes, err := readmodel.Compare(model, recorded...)
		if err != nil {
			return readmodel.Changes{}, err
		}

		all.Conflicts = append(all.Conflicts, changes.Conflicts...)
		all.Reversals = append(all.Reversals, changes.Reversals...)
	}

	return all, nil
}

// errorOf returns nil if there are no conflicts.
func errorOf(changes readmodel.Changes) error {
	var errs []error
	for _, conflict := range changes.Conflicts {
		errs = append(errs, fmt.Errorf("%w: %s", event.ErrConfig, conflict))
	}

	return errors.Join(errs...)
}

// relevantFingerprints returns the fingerprint of a model's active version. If that version has another schema version,
// it adds those of the versions with the model's schema version, because the model may continue one of them.
func (s catalog) relevantFingerprints(
	ctx context.Context, db reader, model readmodel.ReadModel,
) ([]readmodel.Fingerprint, error) {
	type storedVersion struct {
		Number, SchemaVersion, OwnSchemaVersion int
		Sources                                 []string
		State                                   operator.VersionState
	}
	rows, _ := db.Query(ctx, s.SQL(`SELECT version, schema_version, coalesce(own_schema_version, 0), sources, state
		FROM {meta}.versions WHERE consumer = $1 AND (state = 'active' OR schema_version = $2)`),
		model.Name(), model.SchemaVersion())
	versions, err := pgx.CollectRows(rows, pgx.RowToStructByPos[storedVersion])
	if err != nil {
		return nil, err
	}

	var fingerprints []readmodel.Fingerprint
	for _, version := range versions {
		fingerprint, err := s.readChecksums(ctx, db, s.Version(model.Name(), version.Number))
		if err != nil {
			return nil, err
		}

		fingerprint.SchemaVersion = version.SchemaVersion
		fingerprint.OwnSchemaVersion = version.OwnSchemaVersion
		fingerprint.Sources = slices.Sorted(slices.Values(version.Sources))
		if version.State == operator.VersionActive && version.SchemaVersion == model.SchemaVersion() {
			return []readmodel.Fingerprint{fingerprint}, nil
		}

		fingerprints = append(fingerprints, fingerprint)
	}

	return fingerprints, nil
}

// checkUnchanged returns an error if a model conflicts with one of its versions, which must have the model's schema
// version. Otherwise it stores the checksums that the version lacks.
func (s catalog) checkUnchanged(ctx context.Context, conn *pgx.Conn, model readmodel.ReadModel, version int) error {
	schema := s.Version(model.Name(), version)
	stored, err := s.readChecksums(ctx, conn, schema)
	if err != nil {
		return err
	}

	stored.SchemaVersion = model.SchemaVersion()
	changes, err := readmodel.Compare(model, stored)
	if err != nil {
		return err
	}
	if err := errorOf(changes); err != nil {
		return err
	}

	current, err := readmodel.FingerprintOf(model)
	if err != nil {
		return err
	}

	// An older release must keep the checksums of the migrations that it lacks.
	if current.Migrations != nil {
		maps.Copy(current.Migrations, stored.Migrations)
	}

	comment := formatChecksums(current)
	if comment == formatChecksums(stored) {
		return nil
	}

	if _, err := conn.Exec(ctx, s.Comment("SCHEMA "+quote(schema), comment)); err != nil {
		return fmt.Errorf("comment on schema %s: %w", schema, err)
	}

	return nil
}

// readChecksums returns a fingerprint with only the checksums of a schema. It has none if the schema does not exist.
func (s catalog) readChecksums(ctx context.Context, db pg.Querier, schema string) (readmodel.Fingerprint, error) {
	comment, _, err := s.Note(ctx, db, schema)
	if err != nil {
		return readmodel.Fingerprint{}, err
	}

	fingerprint := readmodel.Fingerprint{Migrations: map[int64]string{}}
	for word := range strings.FieldsSeq(comment) {
		key, sum, _ := strings.Cut(word, "=")
		if number, err := strconv.ParseInt(key, 10, 64); err == nil {
			fingerprint.Migrations[number] = sum
		} else if key == declarationKey {
			fingerprint.Declaration = sum
		} else if key == erasesWord {
			fingerprint.Erases = true
		}
	}

	return fingerprint, nil
}

// formatChecksums returns the comment that readChecksums reads.
func formatChecksums(fingerprint readmodel.Fingerprint) string {
	words := []string{"migrations"}
	for _, number := range slices.Sorted(maps.Keys(fingerprint.Migrations)) {
		words = append(words, fmt.Sprintf("%05d=%s", number, fingerprint.Migrations[number]))
	}

	if fingerprint.Declaration != "" {
		words = append(words, declarationKey+"="+fingerprint.Declaration)
	}

	if fingerprint.Erases {
		words = append(words, erasesWord)
	}

	return strings.Join(words, " ")
}
