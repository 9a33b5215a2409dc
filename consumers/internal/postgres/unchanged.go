package postgres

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
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// checkUnchanged returns an error if the definition of a model has changed since the version was created. For a list,
// the definition is the result of readmodel.Declared.Declares. For a custom projection, it is the migration files. A
// migration does not run twice, so without this check the change would silently have no effect.
//
// The checksums are stored in the SQL comment on the version's schema, as words of the form "<number>=<checksum>".
func (s catalog) checkUnchanged(ctx context.Context, conn *pgx.Conn, model readmodel.ReadModel, version int) error {
	declared, ok := model.(readmodel.Declared)
	if !ok {
		return nil
	}

	schema := s.Version(model.Name(), version)
	comment, _, err := s.Note(ctx, conn, schema)
	if err != nil {
		return err
	}

	stored := map[string]string{}
	for _, word := range strings.Fields(comment) {
		if number, sum, ok := strings.Cut(word, "="); ok {
			stored[number] = sum
		}
	}

	current, err := checksumMigrations(model.Migrations())
	if err != nil {
		return fmt.Errorf("migrations of %s: %w", model.Name(), err)
	}

	hasDeclaration := declared.Declares() != ""
	if hasDeclaration {
		sum := sha256.Sum256([]byte(declared.Declares()))
		current = map[string]migrationFile{"declared": {sum: fmt.Sprintf("%x", sum[:checksumBytes])}}
	}

	for number, file := range current {
		if sum, ok := stored[number]; !ok || sum == file.sum {
			continue
		}

		_, isIndex := model.(readmodel.SearchIndex)
		if isIndex && !strings.HasSuffix(model.Name(), readmodel.MirrorSuffix) {
			return fmt.Errorf("%w: the index %s was built with another Definition, other joins, other event types or "+
				"other personal fields than this program has; raise its Version to rebuild it",
				event.ErrConfig, model.Name())
		}

		if hasDeclaration {
			return fmt.Errorf("%w: %s was filled for other fields of Search (in a search index, also of List) or "+
				"other relations than this program declares; raise cqrsflow.ListVersion of the aggregate to rebuild it",
				event.ErrConfig, model.Name())
		}

		return fmt.Errorf("%w: read model %s: its tables were created with another %s; raise its SchemaVersion "+
			"to have them rebuilt, or put the change into a new file", event.ErrConfig, model.Name(), file.name)
	}

	words := []string{"migrations"}
	for _, number := range slices.Sorted(maps.Keys(current)) {
		words = append(words, number+"="+current[number].sum)
	}

	// A release with fewer migrations is an older release, which must not overwrite the checksums.
	text := strings.Join(words, " ")
	if text == comment || len(current) < len(stored) {
		return nil
	}

	if _, err := conn.Exec(ctx, s.Comment("SCHEMA "+quote(schema), text)); err != nil {
		return fmt.Errorf("comment on schema %s: %w", schema, err)
	}

	return nil
}

// checksumBytes is how many bytes of a SHA-256 hash are stored.
const checksumBytes = 8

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

		hasher := sha256.New()
		for line := range strings.Lines(string(text)) {
			line = strings.Join(strings.Fields(line), " ")
			isComment := strings.HasPrefix(line, "--") && !strings.HasPrefix(line, "-- +goose")
			if line != "" && !isComment {
				fmt.Fprintln(hasher, line)
			}
		}

		// The number consists of the digits at the start of the file name.
		number := name[:len(name)-len(strings.TrimLeft(name, "0123456789"))]
		out[number] = migrationFile{name, fmt.Sprintf("%x", hasher.Sum(nil)[:checksumBytes])}
	}

	return out, nil
}
