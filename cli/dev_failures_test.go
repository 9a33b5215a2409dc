//go:build integration || full

package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// failingMemos is an aggregate without personal data, which fails in the way that the text of a note names.
func failingMemos() cqrsflow.Part {
	note := func(_ decider.CommandInfo, _ *hotelv1.Note, cmd *hotelv1.Note) (decider.Events, error) {
		switch cmd.Text {
		case "error":
			return nil, errors.New("the price list is empty")
		case "panic":
			var prices map[string]int
			prices[cmd.Text]++ //nolint:govet,staticcheck // the handler must panic
		}

		return decider.Events{&hotelv1.Register{Name: cmd.Text}}, nil
	}
	apply := func(_ *hotelv1.Note, e *hotelv1.Register) {
		if e.Name == "apply" {
			panic("no such room")
		}
	}
	return cqrsflow.Aggregate(decider.New[*hotelv1.Note]("memo", decider.Handle(note), decider.Apply(apply)))
}

// failingVisitors is an aggregate whose error contains personal values without quotes.
func failingVisitors() cqrsflow.Part {
	register := func(_ decider.CommandInfo, s *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
		if s.Name != "" {
			return nil, fmt.Errorf("cannot rename %s to %s", s.Name, cmd.Name)
		}

		return decider.Events{&hotelv1.Registered{Name: cmd.Name}}, nil
	}
	apply := func(s *hotelv1.Guest, e *hotelv1.Registered) { s.Name = e.Name }
	return cqrsflow.Aggregate(decider.New[*hotelv1.Guest]("visitor", decider.Handle(register), decider.Apply(apply)))
}

func TestDevExplainsFailures(t *testing.T) {
	d := newHotelDev(t)
	d.use(failingMemos(), failingVisitors(), personaldata.Part())
	d.start()
	post := func(path, body string) string {
		response := d.send(http.MethodPost, path, body, d.file().Token)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return string(text)
	}

	for text, want := range map[string]string{
		"error": `the price list is empty`,
		"panic": `assignment to entry in nil map \(panic at cli/dev_failures_test.go:\d+\)`,
		"apply": `no such room \(panic at cli/dev_failures_test.go:\d+\)`,
	} {
		assert.Regexp(t, want, post("/v1/memos/m/note", `{"text": "`+text+`"}`))
	}

	assert.NotContains(t, post("/v1/memos/m/note", `{"text": "fine"}`), "Cause", "the next command")

	post("/v1/visitors/v/register", `{"name": "Ada Lovelace"}`)
	assert.Contains(t, post("/v1/visitors/v/register", `{"name": "Grace Hopper"}`), "cannot rename … to …")
}
