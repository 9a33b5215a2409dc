package pgstore

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

// checkUnchanged returns an error if a migration file of a Spec, or what a model declares, has changed since the
// version was created with it. The file is not run again, so the change would silently have no effect. The files'
// checksums are stored in the comment on the version's schema.
func (s catalog) checkUnchanged(ctx context.Context, conn *pgx.Conn, m pgmodel.ReadModel, version int) error {
	declared, declares := m.(pgmodel.Declared)
	if !declares {
		return nil
	}

	schema := s.Version(m.Name(), version)
	comment, _, err := s.Note(ctx, conn, schema)
	if err != nil {
		return err
	}

	made := map[string]string{}
	for _, word := range strings.Fields(comment) {
		if number, sum, ok := strings.Cut(word, "="); ok {
			made[number] = sum
		}
	}

	now, err := checksumMigrations(m.Migrations())
	if err != nil {
		return fmt.Errorf("migrations of %s: %w", m.Name(), err)
	}

	declares = declared.Declares() != ""
	if declares {
		sum := sha256.Sum256([]byte(declared.Declares()))
		now = map[string]migrationFile{"declared": {"", fmt.Sprintf("%x", sum[:8])}}
	}

	for number, file := range now {
		switch sum, ok := made[number]; {
		case !ok || sum == file.sum:
		case declares:
			return fmt.Errorf("%w: %s was filled for other fields (List, Search) than this program declares; raise "+
				"decider.Version of the aggregate to have it built anew",
				event.ErrConfig, m.Name())
		default:
			return fmt.Errorf("%w: read model %s: its tables were created with another %s; raise its SchemaVersion "+
				"to have them rebuilt, "+
				"or put the change into a new file", event.ErrConfig, m.Name(), file.name)
		}
	}

	words := []string{"migrations"}
	for _, number := range slices.Sorted(maps.Keys(now)) {
		words = append(words, number+"="+now[number].sum)
	}

	// a program with fewer is an older one
	if text := strings.Join(words, " "); text != comment && len(now) >= len(made) {
		if _, err := conn.Exec(ctx, s.Comment("SCHEMA "+quote(schema), text)); err != nil {
			return fmt.Errorf("comment on schema %s: %w", schema, err)
		}
	}

	return nil
}

// migrationFile is a migration file. sum is the checksum of its statements, without comments and extra spaces.
type migrationFile struct{ name, sum string }

// checksumMigrations returns the migration files by number.
func checksumMigrations(files fs.FS) (map[string]migrationFile, error) {
	names, err := fs.Glob(files, "*.sql")
	if err != nil {
		return nil, err
	}

	out := map[string]migrationFile{}
	for _, name := range names {
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return nil, err
		}

		h := sha256.New()
		for line := range strings.Lines(string(text)) {
			line = strings.Join(strings.Fields(line), " ")
			if line != "" && (!strings.HasPrefix(line, "--") || strings.HasPrefix(line, "-- +goose")) {
				fmt.Fprintln(h, line)
			}
		}

		number := name[:len(name)-len(strings.TrimLeft(name, "0123456789"))]
		out[number] = migrationFile{name, fmt.Sprintf("%x", h.Sum(nil)[:8])}
	}

	return out, nil
}
