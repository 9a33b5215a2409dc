//go:build integration || full

package release_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// reading is a query whose result an upgrade must not change.
type reading struct {
	// request is a path of the HTTP API, or a subcommand.
	request string
	// shows is a text in the release's result, which proves that the release has stored the data.
	shows string
	// isInBackup is false if a backup excludes the data, or if a restore adds to it (see docs/guides/backup.md).
	isInBackup bool
}

var readings = []reading{
	{"/v1/orders", `"paid"`, true},
	{"/v1/orders/o-1/events", "OrderPaid", true},
	{"/v1/orders/o-1/state?version=1", `"placed"`, true},
	{"/v1/orders/o-1/commands/pay", `"accepted"`, true},
	{"/v1/customers/ada", `"orders"`, true},
	{"/v1/sales/daily", "USD", true},
	{"/v1/guests/cleo/state", "cleo@example.org", true},
	{"/v1/bookings?q=unread", "Name of unread", true},
	{"/v1/bookings/erased/events", "Forgotten", true},
	{"/v1/experiments/shipping", `"running"`, true},
	{"/v1/experiments/shipping/assignment?unit=ada", `"variant"`, true},
	{"/v1/experiments/shipping/results", `"revenue"`, true},
	{"user list --json", "ada@example.org", true},
	{"jobs list --json --consumer mails --state dead,dropped", harness.DropReason, true},
	{"jobs list --json --consumer scans", "broken", true},
	{"jobs list --json --state dead", "welcome", false},
	{"jobs finished --json", "plain", false},
	{"operations --json --stream booking/dropped", harness.DropReason, true},
	{"operations --json --consumer letters", "no stamps", false},
	{"refusals --json", `"refused"`, false},
}

func (s *system) read(t *testing.T, r reading) (result string, err error) {
	if strings.HasPrefix(r.request, "/") {
		err = s.Get(t.Context(), r.request, func(body []byte) error {
			result = string(body)
			return nil
		})
		return result, err
	}

	output := s.cli(t, strings.Fields(r.request)...)
	if output.Code != 0 {
		return "", fmt.Errorf("%s", output)
	}

	return output.Stdout, nil
}

// results contains the JSON result of each reading.
type results map[reading]string

func (s *system) readAll(t *testing.T) results {
	all := results{}
	for _, r := range readings {
		poll.Eventually(t, harness.Timeout, r.request, func() (err error) {
			all[r], err = s.read(t, r)
			if err == nil && !strings.Contains(all[r], r.shows) {
				return fmt.Errorf("the result lacks %s: %s", r.shows, all[r])
			}

			return err
		})
	}

	return all
}

// awaitSame waits until the system returns the former results, except for the ignored fields.
func (s *system) awaitSame(t *testing.T, former results, ignored ...string) {
	for r, want := range former {
		require.True(t, gjson.Valid(want), want)
		err := poll.Try(harness.Timeout, func() error {
			got, err := s.read(t, r)
			if err != nil {
				return err
			}

			if lost := lostValues("", gjson.Parse(want), gjson.Parse(got), ignored); lost != nil {
				return errors.New(strings.Join(lost, "\n"))
			}

			return nil
		})
		assert.NoError(t, err, r.request)
	}
}

// lostValues describes the values of a JSON document that a later one lacks. The later one may have more fields.
func lostValues(path string, former, later gjson.Result, ignored []string) (lost []string) {
	switch {
	case former.IsObject():
		for name, value := range former.Map() {
			if !slices.Contains(ignored, name) {
				lost = append(lost, lostValues(join(path, name), value, later.Map()[name], ignored)...)
			}
		}
	case former.IsArray() && len(former.Array()) == len(later.Array()):
		for i, value := range former.Array() {
			lost = append(lost, lostValues(join(path, fmt.Sprint(i)), value, later.Array()[i], ignored)...)
		}
	case former.Raw != later.Raw:
		lost = []string{fmt.Sprintf("%s was %s, and is %s", path, former.Raw, later.Raw)}
	}

	return lost
}

func TestLostValuesAreFound(t *testing.T) {
	former := gjson.Parse(`{"items": [{"id": "a", "offset": 1}]}`)
	for later, want := range map[string]int{
		`{"items": [{"id": "a", "offset": 2, "new": true}]}`: 0,
		`{"items": [{"id": "b"}]}`:                           1,
		`{"items": [{}]}`:                                    1,
		`{"items": [{"id": "a"}, {"id": "a"}]}`:              1,
		`{}`:                                                 1,
	} {
		assert.Len(t, lostValues("", former, gjson.Parse(later), []string{"offset"}), want, later)
	}
}
