package cqrsflowtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/evolution"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// GoldenVersions fails the test if the application could not be deployed after its earlier releases, which the golden
// file at path records. It needs neither a server nor [Main]. Pass all parts of the application:
//
//	var update = flag.Bool("update", false, "write golden files")
//
//	func TestVersions(t *testing.T) { cqrsflowtest.GoldenVersions(t, "testdata/versions.sum", *update, parts...) }
//
// It applies the checks that a process makes at its start, and names all problems at once:
//
//   - a changed state, view, list, migration or search index without a higher decider.Version, [cqrsflow.ListVersion],
//     SchemaVersion or Version,
//   - a version that is lower than before,
//   - a change after which recorded events or commands would be misread,
//   - a renamed aggregate type, reactor, subscriber or outbound topic, and
//   - a handler of such a consumer that was deleted or moved.
//
// After a permitted change, the test fails until you run it with update set to true, which adds the release to the file
// or creates the file. Commit the file. Even with update, GoldenVersions writes nothing while there are problems.
//
// The test assumes that everything in the file has been deployed and has written events. If that is not so, correct
// the file, and run the test with update again:
//
//   - Before the first deployment, delete the file. Any schema can then change, and all versions can stay at 1.
//   - Between two deployments, restore the file from the commit that was deployed last. Several edits can then share
//     one higher version.
//   - After a merge conflict, keep the lines of both branches. If they contradict each other, for example because both
//     use the same field number, delete the lines of the branch that has not been deployed.
//   - After a migration into new topics, delete the file, because it describes the releases of the old topics.
//
// `cqrsflow doctor` applies the same checks to the releases that have really run. Unlike this test, it notices a change
// of tenants or of consistency boundaries, and reports a lower version only as a note, because that may be a rollback.
// It also permits an incompatible change to an event type without recorded events. In that case, write a new file.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/testing.md#versions-and-schemas for the changes that
// this test cannot notice.
func GoldenVersions(t testing.TB, path string, update bool, parts ...cqrsflow.Part) {
	t.Helper()
	if err := checkVersions(path, update, parts); err != nil {
		t.Fatal(err)
	}
}

// versionsHeader begins a golden file. Each further line has a key, a space and a JSON value. Lines are only added,
// because a process also compares itself with all earlier releases, and not only with the latest one.
const versionsHeader = "# The releases of this application, as cqrsflowtest.GoldenVersions has recorded them. " +
	"Commit this file.\n"

// readModelPrefix begins the keys of read models. The other lines are the records of package evolution.
const readModelPrefix = "!readmodel/"

const (
	// updateHint explains how to write the file. This package defines no flag, which would conflict with the test's.
	updateHint = "run this test with -update (or however it sets the argument update)"

	problemsFormat = `this application cannot be deployed after the releases in %[1]s:

  - %[2]s

Make these changes, and %[3]s.
If the application has never been deployed, you can instead delete %[1]s before you do that.
If only its latest changes have never been deployed, restore the file from the commit that was deployed last`
)

// checkVersions does the work of GoldenVersions.
func checkVersions(path string, update bool, parts []cqrsflow.Part) error {
	prog, err := program.New(parts...)
	if err != nil {
		return err
	}

	recorded, err := readVersions(path)
	if err != nil {
		return err
	}

	problems, missing, err := compareVersions(prog, recorded)
	switch {
	case err != nil:
		return fmt.Errorf("compare the application with %s: %w", path, err)
	case len(problems) > 0:
		return fmt.Errorf(problemsFormat, path, strings.Join(problems, "\n  - "), updateHint)
	case len(missing) == 0:
		return nil
	case update:
		return writeVersions(path, append(recorded.records, missing...))
	default:
		return fmt.Errorf("%s lacks this release, whose changes are permitted: %s, and commit the file",
			path, updateHint)
	}
}

// versionsFile is the content of a golden file.
type versionsFile struct {
	// records are all lines, in their order.
	records []evolution.Record
	// schemas are the records of package evolution.
	schemas []evolution.Record
	// readModels contains the fingerprints by the names of the read models.
	readModels map[string][]readmodel.Fingerprint
}

// compareVersions returns the problems of a program, and those of its records that the file lacks. It omits the
// aggregate types and projections of features, because an application can change neither them nor their versions.
func compareVersions(
	prog *program.Program, file versionsFile,
) (problems []string, missing []evolution.Record, err error) {
	described := prog.Described(true)
	described.Types = slices.DeleteFunc(slices.Clone(described.Types), func(typ *aggregates.Type) bool {
		return slices.Contains(prog.BuiltIn, typ.Name)
	})
	if problems, missing, err = evolution.CheckNext(described, file.schemas); err != nil {
		return nil, nil, err
	}

	models, err := readModelsOf(prog)
	if err != nil {
		return nil, nil, err
	}

	for _, model := range models {
		changes, err := readmodel.Compare(model, file.readModels[model.Name()]...)
		if err != nil {
			return nil, nil, err
		}

		problems = slices.Concat(problems, changes.Conflicts, changes.Reversals)
		record, err := recordOf(model)
		if err != nil {
			return nil, nil, err
		}

		if !slices.ContainsFunc(file.records, record.Equal) {
			missing = append(missing, record)
		}
	}

	return problems, missing, nil
}

// readModelsOf returns the lists, the projections and the search indexes of the application. It includes the indexes
// that are off by default, because production may have Elasticsearch.
func readModelsOf(prog *program.Program) (models []readmodel.ReadModel, err error) {
	defaults, err := config.Load(config.Input{Schema: prog.Schema})
	if err != nil {
		return nil, err
	}

	for _, projection := range prog.ReadModels() {
		models = append(models, projection.Model)
	}

	for _, consumer := range prog.Consumers(defaults) {
		if consumer.Kind == consumerinfo.Index {
			models = append(models, consumer.Model)
		}
	}

	return models, nil
}

func recordOf(model readmodel.ReadModel) (evolution.Record, error) {
	fingerprint, err := readmodel.FingerprintOf(model)
	if err != nil {
		return evolution.Record{}, err
	}

	value, err := json.Marshal(fingerprint)
	return evolution.Record{Key: readModelPrefix + model.Name(), Value: value}, err
}

// readVersions reads a golden file. A missing file has no records.
func readVersions(path string) (versionsFile, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return versionsFile{}, err
	}

	file := versionsFile{readModels: map[string][]readmodel.Fingerprint{}}
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}

		if err := file.add(line); err != nil {
			return versionsFile{}, fmt.Errorf("%s:%d: %w; after a merge conflict, keep the lines of both branches",
				path, i+1, err)
		}
	}

	return file, nil
}

func (f *versionsFile) add(line string) error {
	key, value, _ := strings.Cut(line, " ")
	record := evolution.Record{Key: key, Value: []byte(value)}
	if !json.Valid(record.Value) {
		return errors.New("the line is not a key with a JSON value")
	}

	f.records = append(f.records, record)
	name, isReadModel := strings.CutPrefix(key, readModelPrefix)
	if !isReadModel {
		f.schemas = append(f.schemas, record)
		return nil
	}

	var fingerprint readmodel.Fingerprint
	if err := json.Unmarshal(record.Value, &fingerprint); err != nil {
		return err
	}

	f.readModels[name] = append(f.readModels[name], fingerprint)
	return nil
}

func writeVersions(path string, records []evolution.Record) error {
	text := []byte(versionsHeader)
	for _, record := range records {
		text = fmt.Appendf(text, "%s %s\n", record.Key, record.Value)
	}

	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}

	return os.WriteFile(path, text, 0o644)
}
