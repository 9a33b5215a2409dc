//go:build integration || full

package application_test

import (
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	internalapp "github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/query"
)

// notes returns an aggregate type that keeps the text of its last command in a state of type S.
func notes[S proto.Message](version uint32, set func(S, string)) *decider.Aggregate[S] {
	return decider.New[S]("note", decider.Plural("notes"), decider.Version(version),
		decider.Handle(func(_ decider.CommandInfo, _ S, c *orderv1.AnnotateOrder) (decider.Events, error) {
			return decider.Events{&orderv1.OrderCancelled{Reason: c.Text}}, nil
		}),
		decider.Apply(func(s S, e *orderv1.OrderCancelled) { set(s, e.Reason) }))
}

func TestReadsContinueAfterAFieldIsRenamed(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	policies := cqrsflow.Policies(`@id("all") permit (principal, action, resource);`)
	before := notes(1, func(s *orderv1.CancelOrder, text string) { s.Reason = text })
	after := notes(2, func(s *orderv1.AnnotateOrder, text string) { s.Text = text })

	t.Run("the old release writes a row", func(t *testing.T) {
		app := runWith(t, cqrsflow.Config{DataDir: data}, cqrsflow.Aggregate(before, cqrsflow.List("reason")), policies)
		client, err := cqrsflow.Client(app, before)
		if err != nil {
			t.Fatal(err)
		}

		done, err := client.Do(t.Context(), "n-1", &orderv1.AnnotateOrder{Text: "hello"})
		if err != nil {
			t.Fatal(err)
		}

		reader := cqrsflow.Read(app, before)
		if _, err := reader.State(t.Context(), "n-1", query.After(done.Position)); err != nil {
			t.Fatal(err)
		}

		if got := rows(t, reader.List(t.Context(), query.After(done.Position))); got != "n-1" {
			t.Fatalf("the list is %q, want n-1", got)
		}
	})

	// Without the role project, the rebuild never ends.
	config := cqrsflow.Config{DataDir: data, ProcessRoles: []string{"api"}}
	app := runWith(t, config, cqrsflow.Aggregate(after, cqrsflow.List("text")), policies)
	reader := cqrsflow.Read(app, after)

	t.Run("List", func(t *testing.T) {
		var texts []string
		for row, err := range reader.List(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}

			texts = append(texts, row.State.Text)
		}

		if got := strings.Join(texts, " "); got != "hello" {
			t.Errorf("the texts are %q, want hello", got)
		}
	})
	t.Run("Count", func(t *testing.T) {
		if counts, err := reader.Count(t.Context()); counts.Total != 1 || err != nil {
			t.Errorf("the total is %d (%v), want 1", counts.Total, err)
		}
	})
	t.Run("HTTP", func(t *testing.T) {
		for _, path := range []string{"/v1/notes", "/v1/notes/n-1"} {
			if _, body := ask(app, path, "ada"); !strings.Contains(body, `"text":"hello"`) {
				t.Errorf("%s lacks the new name: %s", path, body)
			}
		}

		status, body := ask(app, "/v1/notes?text=hello", "ada")
		if status != http.StatusServiceUnavailable || !strings.Contains(body, "The field text") {
			t.Errorf("the filter gets %d %s, want a 503 that names the field", status, body)
		}
	})
	for name, option := range map[string]query.Option{
		"filter": query.Equal("text", "hello"),
		"sort":   query.Sort("-text"),
		"facet":  query.Facets("text"),
	} {
		t.Run(name+" on the renamed field", func(t *testing.T) {
			if counts, err := reader.Count(t.Context(), option); !errors.Is(err, event.ErrUnavailable) {
				t.Errorf("got %+v, %v; want ErrUnavailable", counts, err)
			}
		})
	}
}

func TestListVersionLeavesTheProcessorAlone(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	policies := cqrsflow.Policies(`@id("all") permit (principal, action, resource);`)
	first := notes(1, func(s *orderv1.CancelOrder, text string) { s.Reason = text })
	changed := first.With(
		decider.Relation("author", (*orderv1.CancelOrder).GetReason),
		decider.View(func(s *orderv1.CancelOrder) *orderv1.AnnotateOrder {
			return &orderv1.AnnotateOrder{Text: "viewed " + s.Reason}
		}))

	// deploy runs a release until its list is complete, and returns the result of a query and the release's log.
	deploy := func(t *testing.T, path string, part cqrsflow.Part) (body, log string) {
		var lines logtest.Lines
		config := cqrsflow.Config{DataDir: data, Logger: slog.New(slog.NewTextHandler(&lines, nil))}
		app := runWith(t, config, part, policies)
		require.NoError(t, app.Ready(t.Context()))

		command := wire.Command{Type: "order.v1.AnnotateOrder", Stream: "n-1", ID: "the-only-command"}
		_, err := internalapp.Of(app).Do(t.Context(), command, "note", codec.ContentTypeJSON, []byte(`{"text":"ada"}`))
		require.NoError(t, err)
		poll.Until(t, "the list has the note", func() bool {
			_, body = ask(app, path, "ada")
			return strings.Contains(body, "n-1")
		})
		return body, lines.String()
	}

	const discarded = "discarding the local store"
	t.Run("the first release writes a row", func(t *testing.T) {
		deploy(t, "/v1/notes", cqrsflow.Aggregate(first, cqrsflow.List()))
	})
	t.Run("a higher ListVersion rebuilds only the list", func(t *testing.T) {
		part := cqrsflow.Aggregate(changed, cqrsflow.Search("text"), cqrsflow.ListVersion(2))
		body, log := deploy(t, "/v1/notes?q=viewed", part)
		require.Contains(t, body, `"text":"viewed ada"`)
		require.NotContains(t, log, discarded)
	})
	t.Run("a higher decider.Version rebuilds both, even with a lower ListVersion", func(t *testing.T) {
		body, log := deploy(t, "/v1/notes?q=ada", cqrsflow.Aggregate(first.With(decider.Version(2)), cqrsflow.Search()))
		require.Contains(t, body, `"reason":"ada"`)
		require.Contains(t, log, discarded)
	})
}

func TestInvalidListVersions(t *testing.T) {
	for want, options := range map[string][]cqrsflow.AggregateOption{
		"ListVersion is 0; it must be from 1 to 999":    {cqrsflow.List(), cqrsflow.ListVersion(0)},
		"ListVersion is 1000; it must be from 1 to 999": {cqrsflow.List(), cqrsflow.ListVersion(1000)},
		"ListVersion, but no list":                      {cqrsflow.ListVersion(2)},
	} {
		_, err := cqrsflow.New(cqrsflow.Config{}, cqrsflow.Aggregate(timer, options...))
		require.ErrorContains(t, err, want)
	}
}
