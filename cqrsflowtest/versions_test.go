package cqrsflowtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// release describes an application with all four version numbers, and something for each of them to change.
type release struct {
	version        uint32
	retiresShipped bool

	listVersion  int
	search, list string

	schemaVersion int
	migrations    []string

	indexVersion int
	mappingType  string

	others []cqrsflow.Part
}

func firstRelease() release {
	return release{
		version: 1, listVersion: 1, schemaVersion: 1, indexVersion: 1,
		search: "customer", list: "status", migrations: []string{"CREATE TABLE paid (id text);"}, mappingType: "long",
	}
}

func (r release) parts() []cqrsflow.Part {
	shipped := decider.Apply(func(*orderv1.OrderState, *orderv1.OrderShipped) {})
	if r.retiresShipped {
		shipped = decider.Retire[*orderv1.OrderShipped]()
	}

	pay := func(decider.CommandInfo, *orderv1.OrderState, *orderv1.PayOrder) (decider.Events, error) {
		return nil, nil
	}
	paid := func(*orderv1.OrderState, *orderv1.OrderPaid) {}
	parcels := decider.New[*orderv1.OrderState]("parcel",
		decider.Version(r.version), decider.Handle(pay), decider.Apply(paid), shipped)

	ignorePaid := projection.On(func(*pgx.Batch, *event.Recorded, *orderv1.OrderPaid) {})
	files := fstest.MapFS{}
	for i, text := range r.migrations {
		files[fmt.Sprintf("%05d_paid.sql", i+1)] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + text)}
	}

	return append([]cqrsflow.Part{
		cqrsflow.Aggregate(parcels),
		cqrsflow.Aggregate(order.Aggregate,
			cqrsflow.List(r.list), cqrsflow.Search(r.search), cqrsflow.ListVersion(r.listVersion)),
		projection.Part(projection.Spec{
			Name:          "paid",
			SchemaVersion: r.schemaVersion,
			Migrations:    files,
			On:            []projection.Handler{ignorePaid},
		}),
		elasticsearch.Part(elasticsearch.Index{
			Name:       "placed",
			Version:    r.indexVersion,
			Definition: `{"mappings": {"properties": {"units": {"type": "` + r.mappingType + `"}}}}`,
			Documents:  elasticsearch.FromEvents(elasticsearch.On(noDocuments)),
		}),
	}, r.others...)
}

func noDocuments(*event.Recorded, *orderv1.OrderPlaced) []any { return nil }

// recordReleases returns the path of a golden file with the releases.
func recordReleases(t *testing.T, releases ...release) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "testdata", "versions.sum")
	for _, r := range releases {
		GoldenVersions(t, path, true, r.parts()...)
		GoldenVersions(t, path, false, r.parts()...)
	}

	return path
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// requireProblems checks that even an update fails with all the problems, and leaves the file as it is.
func requireProblems(t *testing.T, path string, r release, problems ...string) {
	t.Helper()
	before := readText(t, path)

	err := checkVersions(path, true, r.parts())

	require.Error(t, err)
	for _, problem := range problems {
		assert.Regexp(t, problem, err.Error())
	}

	assert.Equal(t, len(problems), strings.Count(err.Error(), "\n  - "), "the number of problems in: %s", err)
	assert.Equal(t, before, readText(t, path))
}

func changeEverything(r release) release {
	r.retiresShipped = true
	r.search = "notes.text"
	r.migrations = []string{"CREATE TABLE paid (id text, units bigint);"}
	r.mappingType = "double"
	return r
}

func raiseEverything(r release) release {
	r.version++
	r.listVersion++
	r.schemaVersion++
	r.indexVersion++
	return r
}

func TestAllForgottenVersionsAreNamedAtOnce(t *testing.T) {
	path := recordReleases(t, firstRelease())

	requireProblems(t, path, changeEverything(firstRelease()),
		"aggregate parcel, .*OrderShipped.*raise decider.Version",
		"the list orders .*raise cqrsflow.ListVersion",
		"the search index orders_search .*raise cqrsflow.ListVersion",
		"the projection paid .*00001_paid.sql.*raise its SchemaVersion",
		"the index placed .*raise its Version")

	GoldenVersions(t, path, true, raiseEverything(changeEverything(firstRelease())).parts()...)
}

func TestLowerVersionsAreNamed(t *testing.T) {
	path := recordReleases(t, firstRelease(), raiseEverything(firstRelease()))

	requireProblems(t, path, firstRelease(),
		"the aggregate parcel has decider.Version 1, but an earlier release has 2",
		"the aggregate order has cqrsflow.ListVersion 1, but an earlier release has 2",
		"the projection paid has SchemaVersion 1, but an earlier release has 2",
		"the index placed has Version 1, but an earlier release has 2")
}

func TestAFieldOfListChangesOnlyTheSearchIndex(t *testing.T) {
	changed := firstRelease()
	changed.list = "customer"

	requireProblems(t, recordReleases(t, firstRelease()), changed, "orders_search .*raise cqrsflow.ListVersion")
}

func TestAPermittedChangeMustBeRecorded(t *testing.T) {
	path := recordReleases(t, firstRelease())
	before := readText(t, path)
	next := firstRelease()
	next.migrations = append(next.migrations, "CREATE INDEX ON paid (id);")

	require.ErrorContains(t, checkVersions(path, false, next.parts()), "-update")
	require.Equal(t, before, readText(t, path))

	GoldenVersions(t, path, true, next.parts()...)
	added, isAppended := strings.CutPrefix(readText(t, path), before)
	require.True(t, isAppended, "earlier lines must stay")
	assert.Equal(t, 1, strings.Count(added, "\n"))
	requireProblems(t, path, firstRelease(), "the projection paid lacks the migration with the number 2")
}

func TestWithTenantsANewMigrationNeedsAHigherVersion(t *testing.T) {
	first := firstRelease()
	first.others = []cqrsflow.Part{cqrsflow.Tenants()}
	next := first
	next.migrations = append(next.migrations, "CREATE INDEX ON paid (id);")

	requireProblems(t, recordReleases(t, first), next, "the new file 00002_paid.sql.*raise its SchemaVersion")
}

func TestBeforeTheFirstDeploymentTheFileCanBeWrittenAgain(t *testing.T) {
	path := recordReleases(t, firstRelease())
	changed := changeEverything(firstRelease()).parts()
	require.ErrorContains(t, checkVersions(path, true, changed), "never been deployed, you can instead delete "+path)

	require.NoError(t, os.Remove(path))

	require.ErrorContains(t, checkVersions(path, false, changed), "-update", "a missing file must not pass")
	GoldenVersions(t, path, true, changed...)
}

func TestOnlyTheApplicationsAggregatesMustBeDeclaredAsRemoved(t *testing.T) {
	first := firstRelease()
	first.others = []cqrsflow.Part{cqrsflow.Aggregate(customer.Aggregate), accounts.Part()}
	path := recordReleases(t, first)

	requireProblems(t, path, firstRelease(), `the aggregate type customer is missing.*cqrsflow.Removed\("customer"\)`)

	declared := firstRelease()
	declared.others = []cqrsflow.Part{cqrsflow.Removed("customer")}
	GoldenVersions(t, path, true, declared.parts()...)
}

func TestBranchesThatUseTheSameVersionFailAfterTheirMerge(t *testing.T) {
	left := firstRelease()
	left.indexVersion = 2
	left.mappingType = "double"
	right := left
	right.mappingType = "keyword"
	path := recordReleases(t, left)
	leftLines := readText(t, path)
	rightLines := readText(t, recordReleases(t, right))

	require.NoError(t, os.WriteFile(path, []byte("<<<<<<< HEAD\n"+leftLines+"=======\n"+rightLines), 0o644))
	require.ErrorContains(t, checkVersions(path, true, right.parts()), "keep the lines of both branches")

	require.NoError(t, os.WriteFile(path, []byte(leftLines+rightLines), 0o644))
	requireProblems(t, path, right, "the index placed .*raise its Version")
}
