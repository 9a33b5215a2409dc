//go:build integration || full

package soak_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
)

// readOwnWrite lists or searches the students after an accepted command. The student must get only the student's own
// row, and that row must include the command.
func (l *load) readOwnWrite(ctx context.Context, c *call, accepted harness.Response) error {
	var result struct{ Version int }
	if err := json.Unmarshal(accepted.Body, &result); err != nil {
		return err
	}

	path := "/v1/students"
	if l.queries.Add(1)%2 == 0 {
		path += "?q=" + c.stream.id
	}

	after := "Cqrs-After: " + accepted.Header.Get("Cqrs-Position")
	resp, _, err := l.retry(ctx, http.MethodGet, path, "", c.authorization(), after)
	if err != nil {
		return err
	}

	var page struct {
		Items []struct {
			ID      string
			Version int
		}
	}
	err = json.Unmarshal(resp.Body, &page)
	if err != nil || len(page.Items) != 1 || page.Items[0].ID != c.stream.id || page.Items[0].Version < result.Version {
		return fmt.Errorf("GET %s: got %s, want only the student, at version %d or later", path, resp, result.Version)
	}

	return nil
}

// liveRoster is a live query of a course's roster that reconnects after each fault.
type liveRoster struct {
	course stream
	// latest is the latest message.
	latest atomic.Pointer[string]
}

// watchRosters keeps a live query open at each process, until the test ends.
func (s *system) watchRosters(t *testing.T) (rosters []*liveRoster) {
	var watching sync.WaitGroup
	t.Cleanup(watching.Wait)
	for i, p := range s.processes() {
		roster := &liveRoster{course: stream{s.tenants[i], "course", "c1"}}
		rosters = append(rosters, roster)
		watching.Go(func() {
			for backoff.Sleep(t.Context(), time.Second) == nil {
				roster.watch(t.Context(), p.API)
			}
		})
	}

	return rosters
}

// watch stores the messages of one connection, until that connection ends.
func (r *liveRoster) watch(ctx context.Context, api string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	live, err := livetest.Dial(ctx, api+"/v1/rosters/"+r.course.id, "Authorization: Bearer s0@"+r.course.tenant)
	if err != nil {
		return
	}

	for {
		message, err := live.Next()
		if err != nil || strings.HasPrefix(message, "problem ") {
			return
		}

		r.latest.Store(&message)
	}
}

// check compares the latest message with the model.
func (r *liveRoster) check(m *model) error {
	message := r.latest.Load()
	if message == nil {
		return errors.New("the live query has had no message")
	}

	var seats []struct{ Title, Student, Name string }
	if err := json.Unmarshal([]byte(*message), &seats); err != nil {
		return err
	}

	got := map[seat]seatRow{}
	for _, s := range seats {
		got[seat{r.course, s.Student}] = seatRow{Title: s.Title, Name: s.Name}
	}

	want := map[seat]seatRow{}
	for key, row := range m.roster() {
		if key.course == r.course {
			want[key] = seatRow{Title: row.Title, Name: row.Name}
		}
	}

	return compareMaps("the live roster", got, want, equal)
}
