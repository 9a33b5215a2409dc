//go:build integration || full

package soak_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// eraseStudent erases the next student, who keeps sending commands. The name must be gone when the receipt is complete.
func (s *soak) eraseStudent(t *testing.T) {
	// Half of the students are never erased, however long the test runs.
	n := len(s.erased) % (len(s.tenants) * studentsPerTenant / 2)
	student := stream{s.tenants[n%len(s.tenants)], "student", fmt.Sprint("s", n/len(s.tenants))}
	if n == len(s.erased) {
		require.ErrorIs(t, s.checkErased(t.Context(), student), errNameFound, "before the erasure")
	}

	s.erased = append(s.erased, student)
	poll.Eventually(t, harness.Timeout, "the erasure is complete", func() error {
		result := s.CLI(t, "personal-data", "erase", student.id, "--tenant", student.tenant, "--yes", "--json")
		var receipt struct{ Status string }
		if json.Unmarshal([]byte(result.Stdout), &receipt) != nil || receipt.Status != "complete" {
			return errors.New(result.String())
		}

		return nil
	})
	require.NoError(t, s.checkErased(t.Context(), student))
}

var errNameFound = errors.New("a name was found")

// checkErased searches all tables for the names of the students. It also reads their first states, which need the keys
// of their first events.
func (s *system) checkErased(ctx context.Context, students ...stream) error {
	conn, err := s.SQL(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)

	tables, err := validate.DumpTables(ctx, conn)
	if err != nil {
		return err
	}

	places := map[string]string{}
	for _, table := range tables {
		places[table.Name] = table.Content
	}

	for _, student := range students {
		path := student.path() + "/state?version=1"
		err := harness.Target{API: s.survivor.API}.Get(ctx, path, func(body []byte) error {
			places[student.tenant+" "+path] = string(body)
			return nil
		}, "Cqrs-Tenant: "+student.tenant)
		if err != nil {
			return err
		}
	}

	return checkNamesAreGone(places, students)
}

// checkNamesAreGone searches texts, which are given by the names of their places.
func checkNamesAreGone(places map[string]string, students []stream) error {
	for place, text := range places {
		for _, student := range students {
			if strings.Contains(text, nameOf(student)) {
				return fmt.Errorf("%w: that of %v, in %s", errNameFound, student, place)
			}
		}
	}

	return nil
}
