package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// operations implements the parts of the operations port that a rebuild uses.
type operations struct {
	mu        sync.Mutex
	versions  []operator.ProjectionVersion
	requested []string
	// onList, if not nil, is called before each list, with its number. It can respond to the request itself.
	onList func(n int, w http.ResponseWriter) (responded bool)
	lists  int
	counts []operator.RowCount
}

func (o *operations) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	path := strings.TrimPrefix(r.URL.Path, operatorapi.Prefix)
	projection, verb, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	switch {
	case path == "/versions":
		o.lists++
		if o.onList != nil && o.onList(o.lists, w) {
			return
		}

		_ = json.NewEncoder(w).Encode(operator.VersionList{Items: o.versions})
	case verb == "rebuild":
		o.requested = append(o.requested, projection)
		_ = json.NewEncoder(w).Encode(operator.VersionResult{Projection: projection, Version: 2, Began: true})
	case verb == "row-counts":
		_ = json.NewEncoder(w).Encode(operator.RowCountList{Items: o.counts})
	case path == "/jobs":
		_ = json.NewEncoder(w).Encode(jobs.Page{Items: []jobs.Job{
			{Consumer: "orders", Version: 1},
			{Consumer: "orders", Version: 2},
		}})
	default:
		http.NotFound(w, r)
	}
}

func (o *operations) run(ctx context.Context, t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	server := httptest.NewServer(o)
	defer server.Close()
	var out, errs strings.Builder
	code = commandLine.Run(ctx, &cmdline.Env{
		Program: shop(),
		Args:    append(args, "--ops-url", server.URL, "--token", "t"),
		Stdin:   strings.NewReader(""),
		Stdout:  &out,
		Stderr:  &errs,
	})
	return code, out.String(), errs.String()
}

func two() []operator.ProjectionVersion {
	return []operator.ProjectionVersion{
		{Projection: "orders", Version: 1, State: "active"},
		{Projection: "orders", Version: 2, State: "building", Members: 1, Done: 43, Total: 100},
	}
}

func TestRebuildWaitsForTheSwitch(t *testing.T) {
	o := &operations{versions: two()}
	o.onList = func(n int, w http.ResponseWriter) bool {
		switch n {
		case 2: // the queried process is restarting
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = w.Write([]byte(`{"code":"unavailable","detail":"no"}`))
			return true
		case 3:
			o.versions[0].State, o.versions[1].State = "retired", "active"
		}

		return false
	}
	code, out, errs := o.run(t.Context(), t, "projection", "rebuild", "orders")
	if code != 0 ||
		out != "orders: readers now see version 2; 1 of its events are dead-lettered, see `cqrsflow jobs list "+
			"--consumer orders`\n" ||
		errs != "" || o.lists != 3 {
		t.Errorf("%d after %d lists: %s%s", code, o.lists, out, errs)
	}
}

func TestRebuildPrintsAProblemOnce(t *testing.T) {
	o := &operations{versions: two()}
	o.versions[1].Problem = "a view is in the way"
	o.onList = func(n int, _ http.ResponseWriter) bool {
		if n == 3 {
			o.versions[1].State = "active"
		}

		return false
	}
	code, out, errs := o.run(t.Context(), t, "projection", "rebuild", "orders")
	if code != 0 || strings.Count(errs, "orders: a view is in the way") != 1 {
		t.Errorf("%d: %s%s", code, out, errs)
	}
}

func TestRebuildInterrupted(t *testing.T) {
	o := &operations{versions: two()}
	ctx, cancel := context.WithCancel(t.Context())
	o.onList = func(n int, _ http.ResponseWriter) bool {
		if n == 2 {
			cancel()
		}

		return false
	}
	code, out, errs := o.run(ctx, t, "projection", "rebuild", "orders")
	if code != 1 || out != "" || !strings.Contains(errs, "continues") || !strings.Contains(errs, "projection list") ||
		!strings.Contains(errs, "projection cancel orders") {
		t.Errorf("%d: %s%s", code, out, errs)
	}
}

// When a rebuilt list becomes active, the version of its search index that is being built is replaced by a new one.
func TestRebuildFollowsARestart(t *testing.T) {
	for name, restartAt := range map[string]int{"before the first check": 1, "between two checks": 2} {
		t.Run(name, func(t *testing.T) {
			o := &operations{versions: two()}
			o.onList = func(n int, _ http.ResponseWriter) bool {
				switch n {
				case restartAt:
					o.versions[1].Version = 3
				case restartAt + 1:
					o.versions[0].State, o.versions[1].State = "retired", "active"
				}

				return false
			}

			code, out, errs := o.run(t.Context(), t, "projection", "rebuild", "orders")
			require.Zero(t, code, errs)
			require.Equal(t, "orders: readers now see version 3\n", out)
			require.Contains(t, errs, "orders: the rebuild has started again as version 3")
			require.Equal(t, restartAt+1, o.lists, "the command must wait until version 3 is active")
		})
	}
}

func TestRebuildCancelledMeanwhile(t *testing.T) {
	type versions = []operator.ProjectionVersion
	version := func(number, schemaVersion int, state operator.VersionState) operator.ProjectionVersion {
		return operator.ProjectionVersion{
			Projection:    "orders",
			Version:       number,
			SchemaVersion: schemaVersion,
			State:         state,
			Began:         time.Unix(2000, 0),
		}
	}
	formerlyActive := func(state operator.VersionState) operator.ProjectionVersion {
		v := version(2, 1, state)
		v.Switched = new(time.Unix(1000, 0))
		return v
	}
	active := version(1, 1, "active")
	rebuilding := versions{active, version(2, 1, "building")}
	rollingBack := versions{formerlyActive("building"), version(3, 1, "active")}

	for name, c := range map[string]struct{ before, after versions }{
		"by an operator":          {rebuilding, versions{active}},
		"during a verification":   {rebuilding, versions{active, version(3, 1, "verifying")}},
		"by another release":      {rebuilding, versions{active, version(3, 2, "active")}},
		"and retired":             {rebuilding, versions{active, version(2, 1, "retired")}},
		"a rollback, and retired": {rollingBack, versions{formerlyActive("retired"), version(3, 1, "active")}},
		"a rollback, and dropped": {rollingBack, versions{version(3, 1, "active")}},
	} {
		t.Run(name, func(t *testing.T) {
			o := &operations{versions: c.before}
			o.onList = func(n int, _ http.ResponseWriter) bool {
				if n == 2 {
					o.versions = c.after
				}

				return false
			}

			code, out, errs := o.run(t.Context(), t, "projection", "rebuild", "orders")
			require.Equal(t, 1, code, out)
			require.Contains(t, errs, "cancelled")
		})
	}
}

func TestRebuildSucceedsIfALaterOneHasRetiredItsVersion(t *testing.T) {
	o := &operations{versions: []operator.ProjectionVersion{
		{Projection: "orders", Version: 2, State: "retired", Began: time.Unix(1, 0), Switched: new(time.Unix(2, 0))},
		{Projection: "orders", Version: 3, State: "active"},
	}}
	code, _, errs := o.run(t.Context(), t, "projection", "rebuild", "orders")
	require.Zero(t, code, errs)
}

func TestRebuildAllWithoutWaiting(t *testing.T) {
	o := &operations{
		versions: append(two(), operator.ProjectionVersion{Projection: "history", Version: 1, State: "active"}),
	}
	code, out, errs := o.run(t.Context(), t, "projection", "rebuild", "--all", "--no-wait", "--json")
	if code != 0 || strings.Join(o.requested, " ") != "orders history" ||
		strings.Count(out, `"state": "building"`) != 2 ||
		o.lists != 1 {
		t.Errorf("%d, requested %v: %s%s", code, o.requested, out, errs)
	}

	for _, args := range [][]string{{"projection", "rebuild"}, {"projection", "rebuild", "orders", "--all"}} {
		if code, _, errs := o.run(t.Context(), t, args...); code != 2 || !strings.Contains(errs, "--all") {
			t.Errorf("%v: %d: %s", args, code, errs)
		}
	}
}

func TestProjectionList(t *testing.T) {
	o := &operations{versions: two()}
	if code, out, errs := o.run(t.Context(), t, "projection", "list"); code != 0 ||
		!strings.Contains(out, "building, 43 %") {
		t.Errorf("%d: %s%s", code, out, errs)
	}
}
