//go:build integration || full

package contract_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// consumer is a column of the contract.
type consumer struct {
	name, kind string
}

var (
	projection = consumer{"visits", "projection"}
	list       = consumer{"bookings", "projection"}
	index      = consumer{"bookings_search", "index"}
	subscriber = consumer{"mails", "subscriber"}
	// retrying is a subscriber with RetryFor and StoresPersonalData.
	retrying = consumer{"carrier", "subscriber"}
	reactor  = consumer{"welcome", "reactor"}
	outbound = consumer{"published", "outbound"}
	inbound  = consumer{"payments", "inbound"}
	deadline = consumer{"booking.anonymizeAt", "deadline"}

	allConsumers = []consumer{
		projection, list, index, subscriber, retrying, reactor, outbound, inbound, deadline,
	}
)

// exemptions contains the reason why a row does not apply to a consumer.
type exemptions map[consumer]string

// withoutFunctions returns the exemptions for a row about the application's functions.
func withoutFunctions(more exemptions) exemptions {
	more[list] = "it calls only the aggregate's event handlers, which have succeeded before the event was recorded"
	more[index] = "it copies the rows of a list, and calls no function"
	more[deadline] = "it sends a fixed command, and calls no function"
	return more
}

// forEach runs the cells of a row.
func forEach(t *testing.T, exempt exemptions, cell func(*testing.T, consumer)) {
	t.Helper()
	for _, c := range allConsumers {
		if reason, isExempt := exempt[c]; isExempt {
			t.Logf("the %s %s is exempt: %s", c.kind, c.name, reason)
		} else if !t.Run(c.name, func(t *testing.T) { cell(t, c) }) {
			t.FailNow() // the later cells would only wait for their timeouts
		}
	}
}

// effects returns a text for each effect that an input has had through a consumer. The text of a record contains its
// headers, and that of a read model contains the personal data.
func (s *system) effects(c consumer, input string) ([]string, error) {
	switch c {
	case projection:
		return s.query(`SELECT name FROM visits WHERE booking = $1`, input)
	case list:
		return s.query(`SELECT state::text FROM bookings WHERE id = $1`, input)
	case index:
		return s.documents(input), nil
	case outbound:
		return s.records(outboundTopic, input, "")
	case deadline:
		return s.records(s.Topic("booking.events"), input, "hotel.v1.Anonymized")
	default:
		return s.records(s.Topic("guest.events"), c.name+"-"+input, "hotel.v1.Commented")
	}
}

func (s *system) query(sql, input string) ([]string, error) {
	conn, err := s.SQL(s.t.Context())
	if err != nil {
		return nil, err
	}
	defer conn.Close(s.t.Context())

	rows, _ := conn.Query(s.t.Context(), sql, input)
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// documents returns at most one document, because a rebuild leaves the earlier index behind.
func (s *system) documents(input string) []string {
	for _, name := range s.search.Names() {
		if document, found := s.search.Documents(name)[input]; found && strings.HasPrefix(name, s.Prefix) {
			return []string{document}
		}
	}

	return nil
}

func (s *system) records(topic, key, eventType string) (texts []string, err error) {
	records, err := validate.ReadTopic(s.t.Context(), s.Target, topic)
	for _, record := range records {
		if record.Key == key && record.Headers["ce_type"] == eventType {
			texts = append(texts, fmt.Sprint(record.Headers, string(record.Value)))
		}
	}

	return texts, err
}

// awaitEffects waits until an input has exactly the wanted number of effects.
func (s *system) awaitEffects(t testing.TB, c consumer, input string, want int) (texts []string) {
	t.Helper()
	what := fmt.Sprintf("%s has %d effects for %s", c.name, want, input)
	poll.Eventually(t, harness.Timeout, what, func() (err error) {
		if texts, err = s.effects(c, input); err == nil && len(texts) != want {
			got, _ := s.readStatus(c.name)
			return fmt.Errorf("it has %q, and the status %+v", texts, got)
		}

		return err
	})
	return texts
}

func (s *system) requireNoEffect(t testing.TB, c consumer, input string) {
	t.Helper()
	texts, err := s.effects(c, input)
	require.NoError(t, err)
	require.Empty(t, texts, "the effects of %s for %s", c.name, input)
}

// awaitIdle waits until a consumer has nothing to do, and nothing to report.
func (s *system) awaitIdle(t testing.TB, c consumer) {
	t.Helper()
	s.awaitStatus(t, c.name, "it is idle", func(got status) bool {
		return got == status{Name: c.name, Kind: c.kind, State: "running"}
	})
}

// awaitDone waits until all consumers are idle, and have had one effect for each input.
func (s *system) awaitDone(t *testing.T, inputs ...string) {
	t.Helper()
	forEach(t, nil, func(t *testing.T, c consumer) {
		s.awaitEffects(t, c, inputs[len(inputs)-1], 1)
		s.awaitIdle(t, c)
		for _, input := range inputs {
			s.awaitEffects(t, c, input, 1)
		}
	})
}

func TestEveryKindIsInTheContract(t *testing.T) {
	s := newSystem(t)
	var document struct {
		Components struct {
			Schemas map[string]struct {
				Properties map[string]struct{ Enum []any }
			}
		}
	}
	s.Do(t, "GET", "/openapi.json", "").Decode(t, &document)

	kinds := document.Components.Schemas["Consumer"].Properties["kind"].Enum
	require.NotEmpty(t, kinds)
	for _, kind := range kinds {
		assert.True(t, slices.ContainsFunc(allConsumers, func(c consumer) bool { return c.kind == kind }), kind)
	}
}
