package readmodel

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Fingerprint describes the definition of a read model, as far as it cannot change without a higher version. PostgreSQL
// has one for each version of a read model, and an application's golden file has one for each release.
type Fingerprint struct {
	SchemaVersion int `json:"schemaVersion"`
	// OwnSchemaVersion and Sources are those of a SearchIndex, and zero for other models. Sources is sorted.
	OwnSchemaVersion int      `json:"ownSchemaVersion,omitempty"`
	Sources          []string `json:"sources,omitempty"`
	// Declaration is the checksum of Declared.Declares, or empty if the model declares nothing.
	Declaration string `json:"declaration,omitempty"`
	// Migrations contains the checksums of the migration files by number, if the model is Declared but declares
	// nothing.
	Migrations map[int64]string `json:"migrations,omitempty"`
	// Erases is the result of ErasesBesideApply.
	Erases bool `json:"erases,omitempty"`
}

// ErasesBesideApply reports whether a model is a projection with Apply that has a handler for erasures. Tables that
// were filled without that handler may still have erased data.
func ErasesBesideApply(model ReadModel) bool {
	eraser, ok := model.(interface{ ErasesBesideApply() bool })
	return ok && eraser.ErasesBesideApply()
}

// FingerprintOf returns the fingerprint of a model that has passed CheckModel. It fails if a migration cannot be read.
func FingerprintOf(model ReadModel) (Fingerprint, error) {
	fingerprint := Fingerprint{SchemaVersion: model.SchemaVersion(), Erases: ErasesBesideApply(model)}
	if index, ok := model.(SearchIndex); ok {
		fingerprint.OwnSchemaVersion = index.OwnSchemaVersion()
		fingerprint.Sources = slices.Sorted(slices.Values(index.Sources()))
	}

	declared, ok := model.(Declared)
	if !ok {
		return fingerprint, nil
	}

	if declaration := declared.Declares(); declaration != "" {
		fingerprint.Declaration = checksum(declaration)
		return fingerprint, nil
	}

	fingerprint.Migrations = map[int64]string{}
	for number, name := range migrationNames(model) {
		text, err := fs.ReadFile(model.Migrations(), name)
		if err != nil {
			return Fingerprint{}, fmt.Errorf("migrations of %s: %w", model.Name(), err)
		}

		fingerprint.Migrations[number] = checksum(statementsOf(string(text)))
	}

	return fingerprint, nil
}

// migrationNames returns the names of a model's migration files by number. CheckModel has validated them.
func migrationNames(model ReadModel) map[int64]string {
	byNumber := map[int64]string{}
	names, _ := fs.Glob(model.Migrations(), "*.sql")
	for _, name := range names {
		digits, _, _ := strings.Cut(name, "_")
		number, _ := strconv.ParseInt(digits, 10, 64)
		byNumber[number] = name
	}

	return byNumber
}

// statementsOf returns a migration without its comment lines and extra spaces, which may change.
func statementsOf(migration string) string {
	var statements strings.Builder
	for line := range strings.Lines(migration) {
		line = strings.Join(strings.Fields(line), " ")
		isComment := strings.HasPrefix(line, "--") && !strings.HasPrefix(line, "-- +goose")
		if line != "" && !isComment {
			statements.WriteString(line + "\n")
		}
	}

	return statements.String()
}

func checksum(text string) string {
	const storedBytes = 8
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:storedBytes])
}

// Changes is the result of Compare. Each entry names the read model, the change and the remedy.
type Changes struct {
	// Conflicts are changes without a higher version. They would have no effect on the existing data, so a process does
	// not start with them.
	Conflicts []string
	// Reversals are a lower version or a missing migration. They are expected in a rollback, and a mistake in a new
	// release.
	Reversals []string
}

// Compare returns how a model differs from the recorded fingerprints of the read model with its name. The start of a
// process, `cqrsflow doctor` and the test of an application's versions all use it. A lower version of a list is not
// reported, because package evolution knows which of its two numbers is lower.
func Compare(model ReadModel, recorded ...Fingerprint) (Changes, error) {
	own, err := FingerprintOf(model)
	if err != nil {
		return Changes{}, err
	}

	var changes Changes
	for _, other := range recorded {
		changes.compareDeclarations(model, own, other)
		changes.compareMigrations(model, own, other)
	}

	changes.compareVersions(model, own, recorded)

	// Several fingerprints usually cause the same message.
	changes.Conflicts = slices.Compact(slices.Sorted(slices.Values(changes.Conflicts)))
	changes.Reversals = slices.Compact(slices.Sorted(slices.Values(changes.Reversals)))
	return changes, nil
}

// compareDeclarations finds the changes of a list, a table or a search index.
func (c *Changes) compareDeclarations(model ReadModel, own, other Fingerprint) {
	areComparable := own.SchemaVersion == other.SchemaVersion && own.Declaration != "" && other.Declaration != ""
	hasOtherDeclaration := areComparable && own.Declaration != other.Declaration

	// With fewer sources, the schema version of an index is lower, which would be mistaken for a rollback.
	hasOtherSources := own.OwnSchemaVersion == other.OwnSchemaVersion && !slices.Equal(own.Sources, other.Sources)
	if !hasOtherDeclaration && !hasOtherSources {
		return
	}

	const listRemedy = "but the list still has the same version: raise cqrsflow.ListVersion, so that it is rebuilt"
	_, isIndex := model.(SearchIndex)
	_, isTable := model.(Generated)
	var message string
	switch {
	case isTable:
		message = fmt.Sprintf("the table %s has other fields, another key, or other events or personal fields, but "+
			"still has version %d: raise its table.SchemaVersion, so that it is rebuilt",
			model.Name(), own.SchemaVersion)
	case isCustomIndex(model):
		message = fmt.Sprintf("the index %s has another Definition, other lists or joins, other event types or other "+
			"personal fields, but still has version %d: raise its Version, so that it is rebuilt",
			model.Name(), own.indexVersion())
	case isIndex:
		message = fmt.Sprintf("the search index %s has other fields of List or Search, or other relations, %s",
			model.Name(), listRemedy)
	default:
		message = fmt.Sprintf("the list %s has other fields of Search or Alphabetical, or other relations, %s",
			model.Name(), listRemedy)
	}

	c.Conflicts = append(c.Conflicts, message)
}

// compareMigrations finds the changes of a projection's files. A migration runs only once, and never after a migration
// with a higher number.
func (c *Changes) compareMigrations(model ReadModel, own, other Fingerprint) {
	if own.SchemaVersion != other.SchemaVersion || len(own.Migrations) == 0 || len(other.Migrations) == 0 {
		return
	}

	describe := func(change string) string {
		return fmt.Sprintf("the projection %s %s, but still has version %d: raise its SchemaVersion, so that it is "+
			"rebuilt", model.Name(), change, own.SchemaVersion)
	}

	if own.Erases && !other.Erases {
		c.Conflicts = append(c.Conflicts, describe("has a new handler for erasures, which its rows have missed so far"))
	}

	applied := slices.Sorted(maps.Keys(other.Migrations))
	for number, name := range migrationNames(model) {
		sum, isApplied := other.Migrations[number]
		switch {
		case isApplied && sum != own.Migrations[number]:
			c.Conflicts = append(c.Conflicts, describe("has other statements in "+name))
		case !isApplied && number < slices.Max(applied):
			c.Conflicts = append(c.Conflicts, describe("has the new file "+name+", which comes before a migration "+
				"that has already run (with tenants, every new file does)"))
		}
	}

	for _, number := range applied {
		if own.Migrations[number] == "" {
			c.Reversals = append(c.Reversals, describe(fmt.Sprintf("lacks the migration with the number %d", number)))
		}
	}
}

// compareVersions finds a lower version of a projection or of a custom index.
func (c *Changes) compareVersions(model ReadModel, own Fingerprint, recorded []Fingerprint) {
	var highestOfProjection, highestOfIndex int
	for _, other := range recorded {
		highestOfProjection = max(highestOfProjection, other.SchemaVersion)
		highestOfIndex = max(highestOfIndex, other.indexVersion())
	}

	const format = "the %s %s has %s %d, but an earlier release has %d: restore that number or, to undo the change " +
		"of that release, use a higher one"
	_, isTable := model.(Generated)
	switch {
	case (isTable || len(own.Migrations) > 0) && own.SchemaVersion < highestOfProjection:
		c.Reversals = append(c.Reversals,
			fmt.Sprintf(format, "projection", model.Name(), "SchemaVersion", own.SchemaVersion, highestOfProjection))
	case isCustomIndex(model) && own.indexVersion() < highestOfIndex:
		c.Reversals = append(c.Reversals,
			fmt.Sprintf(format, "index", model.Name(), "Version", own.indexVersion(), highestOfIndex))
	}
}

// indexVersion returns the Version that the application has given a custom index.
func (f Fingerprint) indexVersion() int { return f.OwnSchemaVersion / IndexVersionUnit }

// isCustomIndex reports whether a model is a search index that the application has defined.
func isCustomIndex(model ReadModel) bool {
	_, isIndex := model.(SearchIndex)
	return isIndex && !strings.HasSuffix(model.Name(), MirrorSuffix)
}
