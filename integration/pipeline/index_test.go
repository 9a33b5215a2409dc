//go:build integration || full

package pipeline

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestCustomIndex(t *testing.T) {
	s := newSystem(t)
	process := s.Serve(t, allRoles)
	process.AwaitReady(t)
	for price, id := range []string{"free", "rejected", "panics", "fine"} {
		s.book(t, id, "ada", price)
	}

	s.awaitAgreement(t)

	t.Run("a query waits for the change of a joined stream", func(t *testing.T) {
		after := s.register(t, "ada", "lovelace", "uk")
		assert.Equal(t, 3, strings.Count(s.get(t, "/v1/stays", after).String(), "lovelace"))
	})

	t.Run("rejected documents do not hold up the joined stream", func(t *testing.T) {
		s.get(t, "/v1/stays", s.register(t, "ada", "lovelace", "broken"))
		got, err := s.stays(t)
		require.NoError(t, err)
		assert.Equal(t, map[string]stay{"acme/fine": {Price: 3, Guest: "lovelace", Country: "broken"}}, got)
		assert.Zero(t, s.consumers(t, "stays")[0].DeadLettered)
		s.awaitOutput(t, "2 documents were rejected", "consumer", "list", "stays", "--json")

		size := s.Do(t, http.MethodGet, "/v1/pipeline/stays/size", "")
		assert.EqualValues(t, 1, gjson.GetBytes(size.Body, "documents.value").Int(), "without tombstones: %s", size)

		report := s.CLI(t, "verify", "stays").Stdout
		assert.Contains(t, report, "acme/rejected: it was rejected")
		assert.Contains(t, report, "acme/panics: the document cannot be built")

		healed := s.CLI(t, "verify", "stays", "--heal")
		assert.Equal(t, 1, healed.Code, healed.String())
		assert.Contains(t, healed.Stderr, "stays lacks 2 documents that a rebuild would reject again")
		assert.NotContains(t, healed.Stdout, "readers now see")
	})

	t.Run("the event of a rejected document is a dead letter without personal data", func(t *testing.T) {
		s.book(t, "rejected", "ada", 1)
		letters := s.awaitOutput(t, "failed to parse field [price]", "jobs", "list", "--state", "dead", "--json")
		assert.NotContains(t, letters+process.Stderr.String(), "lovelace")
	})

	t.Run("a later event corrects a rejected document", func(t *testing.T) {
		s.book(t, "rejected", "ada", 4)
		poll.Until(t, "the dead letter is gone", func() bool { return s.consumers(t, "stays")[0].DeadLettered == 0 })
	})

	t.Run("an erasure reaches a document whose row refers to another stream by now", func(t *testing.T) {
		s.get(t, "/v1/stays", s.register(t, "ada", "lovelace", "uk"))
		path := "/" + s.activeIndex(t, "stays") + "/_doc/acme%2Frejected"
		read := func(field string) string {
			return gjson.GetBytes(s.elasticsearch(t, http.MethodGet, path, "").Body, field).Raw
		}
		former := read("_source")
		s.get(t, "/v1/stays", s.book(t, "rejected", "bea", 1))
		// The former document returns, as if the index lagged in the partition of the booking.
		s.elasticsearch(t, http.MethodPut, path+"?refresh&version_type=external_gte&version="+read("_version"), former)
		require.Equal(t, 3, strings.Count(s.get(t, "/v1/stays").String(), "lovelace"))
		const abandoned = "~-stays-00000000-00000000"
		s.elasticsearch(t, http.MethodPut, "/"+abandoned, `{"aliases": {"`+abandoned+`-write": {}}}`)

		receipt := s.Must(t, "personal-data", "erase", "ada", "--tenant", "acme", "--yes", "--json", "--wait", "50s")

		assert.NotContains(t, s.elasticsearch(t, http.MethodGet, "/~-stays/_search", "").String(), "lovelace")
		assert.Contains(t, receipt.Stdout, abandoned[1:])
		assert.Contains(t, s.CLI(t, "doctor", "--roles", "project").Stdout, abandoned[1:])
		s.awaitAgreement(t)
	})

	release := func(t *testing.T, version, priceType string) *harness.Process {
		settings := slices.Concat(s.Settings, []string{"STAYS_VERSION=" + version, "STAYS_PRICE_TYPE=" + priceType})
		return harness.Start(t, "release", settings,
			"serve", "--roles", "project", "--ops", harness.FreeAddr(t), "--data", t.TempDir())
	}
	active := s.activeIndex(t, "stays")

	t.Run("a release with a mistake changes nothing", func(t *testing.T) {
		for want, failing := range map[string]*harness.Process{
			"[lung]":            release(t, "2", "lung"),
			"raise its Version": release(t, "1", "double"),
		} {
			assert.Equal(t, 1, failing.Exit(t))
			assert.Contains(t, failing.Stderr.String(), want)
		}

		s.book(t, "later", "bea", 7)
		assert.Contains(t, s.awaitAgreement(t), "acme/later")
		assert.Equal(t, active, s.activeIndex(t, "stays"))
	})

	t.Run("a version that rejects the documents does not replace the index", func(t *testing.T) {
		unfit := release(t, "2", "boolean")
		poll.Within(t, harness.Timeout, "the release has the reason", func() bool {
			return strings.Contains(unfit.Stderr.String(), "it has rejected 4 documents and the active version 0")
		})
		assert.Contains(t, s.Must(t, "jobs", "list", "--state", "dead", "--json").Stdout,
			"failed to parse field [price]")
		assert.Equal(t, active, s.activeIndex(t, "stays"))
		assert.Contains(t, s.get(t, "/v1/stays").String(), "acme/later")
	})

	t.Run("a higher version replaces the index without a gap", func(t *testing.T) {
		release(t, "3", "double")
		poll.Within(t, harness.Timeout, "the alias has the new mapping", func() bool {
			require.Contains(t, s.get(t, "/v1/stays").String(), "acme/later")
			return strings.Contains(s.elasticsearch(t, http.MethodGet, "/~-stays/_mapping", "").String(), "double")
		})

		got, err := s.stays(t)
		require.NoError(t, err)
		assert.Len(t, got, 4)
	})
}

func TestIndexFollowsTheVersionsOfItsLists(t *testing.T) {
	s := newSystem(t)
	var process *harness.Role
	deploy := func(settings ...string) {
		if process != nil {
			process.Terminate(t)
		}

		s.Configure(settings...)
		process = s.Serve(t, allRoles)
	}

	deploy("STAYS_VERSION=none")
	process.AwaitReady(t)
	s.book(t, "a", "ada", 5)
	s.register(t, "ada", "lovelace", "uk")

	deploy("LIST_VERSION=2", "STAYS_VERSION=1") // This release adds the index, and changes two of its lists.
	process.AwaitReady(t)
	assert.Equal(t, "lovelace", s.awaitAgreement(t)["acme/a"].Guest)

	deploy("LIST_VERSION=3", "STAYS_VERSION=2")
	process.AwaitReady(t)
	s.awaitAgreement(t)
}

// activeVersions returns the numbers of the versions that readers see, by read model.
func (s system) activeVersions(t *testing.T) map[string]int {
	t.Helper()
	var versions []operator.ProjectionVersion
	require.NoError(t, json.Unmarshal([]byte(s.Must(t, "projection", "list", "--json").Stdout), &versions))

	active := map[string]int{}
	for _, version := range versions {
		if version.State == operator.VersionActive {
			active[version.Projection] = version.Version
		}
	}

	return active
}

func TestMigrateBuildsIndexesBeforeTheDeployment(t *testing.T) {
	s := newSystem(t)
	process := s.Serve(t, allRoles)
	process.AwaitReady(t)
	s.book(t, "a", "ada", 5)
	s.register(t, "ada", "lovelace", "uk")
	s.awaitAgreement(t)
	first := s.activeVersions(t)

	migrate := func(settings ...string) {
		before := s.activeVersions(t)
		s.Configure(settings...)
		s.Must(t, "migrate")
		require.Equal(t, before, s.activeVersions(t), "migrate has switched readers")
	}
	replaceProcess := func() {
		process.Terminate(t)
		process = s.Serve(t, allRoles)
		process.AwaitReady(t)
	}

	// The index is filled from lists that are not active yet, and their switch keeps it.
	migrate("LIST_VERSION=2", "STAYS_VERSION=1")
	replaceProcess()
	assert.Equal(t, "lovelace", s.awaitAgreement(t)["acme/a"].Guest)
	assert.Equal(t, first["stays"]+1, s.activeVersions(t)["stays"])

	// The retired versions have the name, and must lose it before anybody reads them.
	s.Must(t, "personal-data", "erase", "ada", "--tenant", "acme", "--yes", "--wait", "50s")
	migrate("LIST_VERSION=1", "STAYS_VERSION=1")
	replaceProcess()
	stays, err := s.stays(t)
	require.NoError(t, err)
	assert.Empty(t, stays["acme/a"].Guest)
	s.awaitAgreement(t)
	assert.Equal(t, first, s.activeVersions(t), "the rollback continues the retired versions")

	// A paused list stands for one that a process of the previous release holds up, at an event that it cannot read.
	migrate("LIST_VERSION=1", "STAYS_VERSION=2")
	s.book(t, "b", "bea", 7) // The new index must apply this event, although the next one is in the same batch.
	poll.Eventually(t, harness.Timeout, "the active index has the booking", func() error {
		if stays, err := s.stays(t); err != nil || len(stays) != 2 {
			return fmt.Errorf("the documents are %v: %w", stays, err)
		}

		return nil
	})
	s.Must(t, "consumer", "pause", "bookings", "--reason", "it is held up")
	for _, id := range []string{"c", "d", "e", "f"} {
		s.book(t, id, "bea", 7)
	}

	assert.Contains(t, s.CLI(t, "migrate").Stderr, "its list bookings is paused")
	process.Terminate(t)
	process = s.Serve(t, allRoles)
	s.awaitOutput(t, "bookings", "projection", "list")
	poll.Within(t, harness.Timeout, "the index is switched", func() bool {
		return s.activeVersions(t)["stays"] > first["stays"]
	})

	s.Must(t, "consumer", "resume", "bookings")
	assert.Len(t, s.awaitAgreement(t), 6)
}

// The full suite has 100,000 referrers. The limit is that of the chart.
func TestManyReferrers(t *testing.T) {
	const memoryLimit = 1 << 30
	count := 1200
	if testmode.Full {
		count = 100_000
	}

	s := newSystem(t)
	s.Serve(t, "command,react,api").AwaitReady(t)
	project := s.Serve(t, "project")
	project.AwaitReady(t)
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = s.unsignedBooking(fmt.Sprint("acme/b", i))
	}

	require.NoError(t, s.Kafka(t).ProduceSync(t.Context(), records...).FirstErr())
	awaitAll := func(filter string) {
		poll.Within(t, 5*harness.Timeout, "all documents match "+filter, func() bool {
			var lag int64
			for _, consumer := range s.consumers(t) {
				lag += consumer.Lag
			}

			_, _ = s.tryElasticsearch(t, http.MethodPost, "/~-stays/_refresh", "") // The alias may not exist yet.
			response, _ := s.tryElasticsearch(t, http.MethodGet, "/~-stays/_count?q="+filter, "")
			return lag == 0 && gjson.GetBytes(response.Body, "count").Int() == int64(count)
		})
	}
	awaitAll("price:5")
	project.Terminate(t) // A new process shows the memory for the change alone.
	project.Start(t)
	project.AwaitReady(t)

	began := time.Now()
	s.register(t, "ada", "lovelace", "uk")
	awaitAll("guest:lovelace")

	peak := harness.UsageOf(t, project.PID()).PeakMemory
	t.Logf("%d documents in %v, with at most %d MiB resident", count, time.Since(began), peak>>20)
	assert.Less(t, peak, uint64(memoryLimit))
}

// unsignedBooking returns the record of a booking for the guest "ada".
func (s system) unsignedBooking(key string) *kgo.Record {
	return &kgo.Record{
		Topic: s.Topic("booking.commands"),
		Key:   []byte(key),
		Value: []byte(`{"guestId": "ada", "priceCents": 5}`),
		Headers: []kgo.RecordHeader{
			{Key: "ce_id", Value: []byte("1")},
			{Key: "ce_type", Value: []byte("hotel.v1.Book")},
		},
	}
}
