//go:build integration || full

// Package pipeline tests the path from another service's commands to its replies and to Elasticsearch, on real servers.
package pipeline

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/pipeline/program"
	testmode.SetParallelism(3)
	containers.Main(m, containers.WithKafka(), containers.WithPostgres(), containers.WithElasticsearch())
	harness.Clean()
}

const allRoles = "command,project,react,api"

type system struct{ *harness.System }

// keyOf returns a key with an ID, whose secret differs for each ID.
func keyOf(id string) string {
	sum := sha256.Sum256([]byte(id))
	return id + ":" + base64.StdEncoding.EncodeToString(sum[:])
}

func keySettings() []string {
	return []string{"CQRSFLOW_PERSONAL_DATA_KEYS=" + keyOf("wrap"), "CQRSFLOW_PRINCIPAL_KEYS=" + keyOf("sign")}
}

func newSystem(t *testing.T, settings ...string) system {
	t.Parallel()
	return system{harness.OnContainers(t, slices.Concat(settings, keySettings(), []string{"CQRSFLOW_PARTITIONS=2"})...)}
}

// send sends a command of the tenant "acme" that must be accepted, and returns the header that waits for it.
func (s system) send(t *testing.T, path, format string, args ...any) (after string) {
	t.Helper()
	response := s.Do(t, http.MethodPost, "/v1/"+path, fmt.Sprintf(format, args...), "Cqrs-Tenant: acme")
	require.Less(t, response.Status, http.StatusAccepted, response.String())
	return "Cqrs-After: " + response.Header.Get("Cqrs-Position")
}

func (s system) register(t *testing.T, id, name, country string) (after string) {
	t.Helper()
	return s.send(t, "guests/"+id+"/register", `{"name": %q, "country": %q}`, name, country)
}

func (s system) book(t *testing.T, id, guest string, price int) (after string) {
	t.Helper()
	return s.send(t, "bookings/"+id+"/book", `{"guestId": %q, "priceCents": %d}`, guest, price)
}

// get sends a query of the tenant "acme".
func (s system) get(t *testing.T, path string, headers ...string) harness.Response {
	t.Helper()
	return s.Do(t, http.MethodGet, path, "", append(headers, "Cqrs-Tenant: acme", "Prefer: wait=50")...)
}

// tryElasticsearch sends a request, in whose path and body ~ stands for the system's prefix.
func (s system) tryElasticsearch(t testing.TB, method, path, body string) (harness.Response, error) {
	expand := strings.NewReplacer("~", s.Prefix).Replace
	response, err := harness.Request(t.Context(), method, s.Servers.Elasticsearch+expand(path), expand(body))
	if err == nil && response.Status >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s", method, path, response)
	}

	return response, err
}

func (s system) elasticsearch(t testing.TB, method, path, body string) harness.Response {
	t.Helper()
	response, err := s.tryElasticsearch(t, method, path, body)
	require.NoError(t, err)
	return response
}

// scan reads the only row of a query.
func (s system) scan(t *testing.T, sql string, targets ...any) error {
	conn, err := s.SQL(t.Context())
	if err != nil {
		return err
	}
	defer conn.Close(t.Context())

	return conn.QueryRow(t.Context(), sql).Scan(targets...)
}

// activeIndex waits until an index can be searched, and returns its name in Elasticsearch.
func (s system) activeIndex(t *testing.T, name string) string {
	t.Helper()
	var suffix string
	poll.Eventually(t, harness.Timeout, name+" is filled", func() error {
		return s.scan(t, "SELECT suffix FROM "+name+" WHERE filled", &suffix)
	})
	return s.Prefix + "-" + name + "-" + suffix
}

type stay struct {
	Price                   int
	Guest, Country, Profile string
}

// stays returns the documents that the alias shows, by ID.
func (s system) stays(t *testing.T) (map[string]stay, error) {
	if _, err := s.tryElasticsearch(t, http.MethodPost, "/~-stays/_refresh", ""); err != nil {
		return nil, err
	}

	response, err := s.tryElasticsearch(t, http.MethodGet, "/~-stays/_search?size=10000", "")
	found := map[string]stay{}
	for _, hit := range gjson.GetBytes(response.Body, "hits.hits").Array() {
		var document stay
		require.NoError(t, json.Unmarshal([]byte(hit.Get("_source").Raw), &document))
		found[hit.Get("_id").Str] = document
	}

	return found, err
}

// staysSQL computes the documents without the code of the index.
const staysSQL = `SELECT json_object_agg(b.tenant || '/' || b.id, json_build_object(
		'price', (b.state->>'priceCents')::int,
		'guest', g.state->>'name', 'country', g.country, 'profile', p.state->>'name'))
	FROM all_bookings b
	LEFT JOIN all_guests g ON (g.tenant, g.id) = (b.tenant, b.guest_id)
	LEFT JOIN profiles p ON p.id = b.guest_id
	WHERE (b.state->>'priceCents')::int <> 0`

// awaitAgreement waits until no consumer has work or dead letters, the indexes of states agree with the rows, and the
// index of events agrees with the log.
func (s system) awaitAgreement(t *testing.T) map[string]stay {
	t.Helper()
	var want map[string]stay
	poll.Eventually(t, 2*harness.Timeout, "the indexes agree with the rows", func() error {
		for _, c := range s.consumers(t) {
			if c.Lag != 0 || c.DeadLettered != 0 || c.Rebuild != nil {
				return fmt.Errorf("%+v", c)
			}
		}

		want = nil
		got, err := s.stays(t)
		if err := errors.Join(err, s.scan(t, staysSQL, &want)); err != nil {
			return err
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}

		if result := s.CLI(t, "verify", "stays", "guests_search"); result.Code != 0 {
			return errors.New(result.String())
		}

		return nil
	})
	s.awaitLedger(t)
	return want
}

func (s system) consumers(t testing.TB, name ...string) (all []operator.ConsumerStatus) {
	t.Helper()
	result := s.Must(t, append([]string{"consumer", "list", "--json"}, name...)...)
	require.NoError(t, json.Unmarshal([]byte(result.Stdout), &all))
	return all
}

// awaitOutput waits until a subcommand prints a text, and returns the whole output.
func (s system) awaitOutput(t *testing.T, text string, args ...string) (output string) {
	t.Helper()
	poll.Eventually(t, harness.Timeout, fmt.Sprintf("%v prints %q", args, text), func() error {
		output = s.CLI(t, args...).String()
		if !strings.Contains(output, text) {
			return errors.New(output)
		}

		return nil
	})
	return output
}
