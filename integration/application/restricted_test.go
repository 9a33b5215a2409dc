//go:build integration || full

package application_test

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

type sample = samplev1.Sample

// trials have their latest command as their state. A command without an owner deletes the trial.
var trials = decider.New[*sample]("trial", decider.Deletable(),
	decider.Handle(func(_ decider.CommandInfo, _, command *sample) (decider.Events, error) {
		if command.Owner == "" {
			return decider.Events{decider.Delete()}, nil
		}

		return decider.Events{command}, nil
	}, decider.Named("record")),
	decider.Apply(func(state, e *sample) { state.Owner, state.Tags = e.Owner, e.Tags }),
	decider.Relation("owner", (*sample).GetOwner),
	decider.Relation("banned", (*sample).GetTags))

// results dead-letters the number 13. No aggregate has its relation "keeper".
var results = projection.Spec{
	Name: "results", SchemaVersion: 1,
	Migrations: fstest.MapFS{"00001_results.sql": {Data: []byte(`-- +goose Up
		CREATE TABLE results (tenant text NOT NULL, id text, owner text, banned text[], number int CHECK (number <> 13),
			PRIMARY KEY (tenant, id));`)}},
	Relations: map[string]map[string]string{
		"results": {"owner": "owner = $user", "banned": "$user = ANY (banned)", "keeper": "owner = $user"},
	},
	On: []projection.Handler{
		projection.On(func(q *pgx.Batch, e *event.Recorded, body *sample) {
			q.Queue(`INSERT INTO results (id, owner, banned, number) VALUES ($1, $2, $3, $4) ON CONFLICT (tenant, id)
				DO UPDATE SET owner = $2, banned = $3, number = $4`, string(e.Stream), body.Owner, body.Tags, body.Number)
		}),
		projection.On(func(q *pgx.Batch, e *event.Recorded, _ *decider.Deleted) {
			q.Queue(`DELETE FROM results WHERE id = $1`, string(e.Stream))
		}),
	},
}

const resultPolicies = `
	@id("owners") permit (principal in Role::"owner", action in [Action::"results.read", Action::"trials.read"], resource)
	when { resource.owner == principal } unless { resource.banned.contains(principal) };
	@id("keepers") permit (principal in Role::"keeper", action == Action::"results.read", resource)
	when { resource.keeper == principal };
	@id("analysts") permit (principal in Role::"analyst", action == Action::"results.read", resource);`

// idsQuery returns a query for the IDs that a FROM clause yields.
func idsQuery(path, model, from string, joins ...string) query.Spec[string] {
	return query.Spec[string]{
		Path: path, Model: model, Joins: joins, Relations: []string{"owner", "banned"},
		Handle: func(ctx context.Context, r *query.Request) (ids string, err error) {
			err = r.Tx.QueryRow(ctx, `SELECT coalesce(string_agg(id, ' ' ORDER BY id), '') FROM `+from).Scan(&ids)
			return ids, err
		},
	}
}

// laboratory is an application with tenants. In the tenant acme, Ada owns the trials a and d, and Bea owns b. In the
// tenant beta, Ada owns x.
type laboratory struct {
	t   *testing.T
	app *cqrsflow.App
}

func newLaboratory(t *testing.T, queries ...query.Spec[string]) laboratory {
	parts := []cqrsflow.Part{
		cqrsflow.Tenants(), cqrsflow.Aggregate(trials, cqrsflow.List()), projection.Part(results),
		cqrsflow.Policies(resultPolicies),
	}
	for _, spec := range queries {
		parts = append(parts, cqrsflow.Query(spec))
	}

	adminOfTenant := func(r *http.Request) (principal.Principal, error) {
		tenant, _, _ := r.BasicAuth()
		return principal.Principal{Kind: principal.User, ID: "root", Roles: []string{"admin"}, Tenant: tenant}, nil
	}
	lab := laboratory{t, runApp(t, cqrsflow.Config{Authenticate: adminOfTenant}, parts...)}
	require.NoError(t, lab.app.Ready(t.Context()))
	lab.record("acme", "a", &sample{Owner: "ada"})
	lab.record("acme", "b", &sample{Owner: "bea"})
	lab.record("acme", "d", &sample{Owner: "ada"})
	lab.record("beta", "x", &sample{Owner: "ada"})
	return lab
}

func (l laboratory) as(tenant, user string, roles ...string) context.Context {
	caller := principal.Principal{Kind: principal.User, ID: user, Tenant: tenant, Roles: roles}
	return principal.NewContext(l.t.Context(), caller)
}

// record returns when all read models have applied or dead-lettered the command.
func (l laboratory) record(tenant string, id event.StreamID, command *sample) {
	l.t.Helper()
	body, err := protojson.Marshal(command)
	require.NoError(l.t, err)

	r := httptest.NewRequest(http.MethodPost, "/v1/trials/"+string(id)+"/record", bytes.NewReader(body))
	r.SetBasicAuth(tenant, "")
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Cqrs-Wait-For", "sql, history")
	r.Header.Set("Prefer", "wait=60")
	w := httptest.NewRecorder()
	l.app.ServeHTTP(w, r)
	require.Equal(l.t, http.StatusOK, w.Code, w.Body)
}

func (l laboratory) expect(ctx context.Context, spec query.Spec[string], want string) {
	l.t.Helper()
	got, err := cqrsflow.RunQuery(ctx, l.app, spec)
	assert.NoError(l.t, err, spec.Path)
	assert.Equal(l.t, want, got, spec.Path)
}

func (l laboratory) failure(ctx context.Context, spec query.Spec[string]) error {
	_, err := cqrsflow.RunQuery(ctx, l.app, spec)
	return err
}

func TestEachReadModelOfAQueryHasItsOwnPolicies(t *testing.T) {
	t.Parallel()
	joined := idsQuery("/v1/joined", "results", "results FULL JOIN trials USING (id)", "trials")
	undeclared := idsQuery("/v1/undeclared", "results", "trials")
	allTenants := idsQuery("/v1/all-tenants", "trials", "all_trials")
	history := idsQuery("/v1/past", "results", "(SELECT stream id FROM history_events) e", "history")
	forAllRows := idsQuery("/v1/for-all-rows", "results", "trials", "trials")
	forAllRows.Relations = nil
	lab := newLaboratory(t, joined, undeclared, allTenants, history, forAllRows)
	ada := lab.as("acme", "ada", "owner")
	admin := lab.as("acme", "root", "admin")
	analyst := lab.as("acme", "cleo", "analyst")

	lab.expect(ada, joined, "a d")
	lab.expect(lab.as("beta", "ada", "owner"), joined, "x")
	lab.expect(admin, joined, "a b d")
	assert.ErrorIs(t, lab.failure(analyst, joined), query.ErrDenied)

	assert.ErrorContains(t, lab.failure(admin, undeclared), `add its read model "trials" to the query's Joins`)
	assert.ErrorContains(t, lab.failure(admin, allTenants), "the rows of all tenants")
	assert.Error(t, lab.failure(ada, allTenants))

	lab.expect(admin, history, "a b d")
	assert.ErrorIs(t, lab.failure(ada, history), query.ErrDenied)

	lab.expect(admin, forAllRows, "a b d")
	assert.ErrorIs(t, lab.failure(lab.as("acme", "ada", "analyst", "owner"), forAllRows), query.ErrDenied)
}

func TestADeadLetterKeepsNoAccessToTheRowsOfAProjection(t *testing.T) {
	t.Parallel()
	own := idsQuery("/v1/own", "results", "results")
	own.Relations = append(own.Relations, "keeper")
	joined := idsQuery("/v1/joined", "trials", "results", "results")
	lab := newLaboratory(t, own, joined)
	keeper := lab.as("acme", "bea", "keeper")
	lab.expect(keeper, own, "b")

	for user, leave := range map[string]*sample{
		"replaced": {Owner: "cleo"},
		"banned":   {Owner: "banned", Tags: []string{"banned"}},
		"deleted":  {},
	} {
		id := event.StreamID(user)
		caller := lab.as("acme", user, "owner")
		lab.record("acme", id, &sample{Owner: user})
		lab.record("acme", id, &sample{Owner: user, Number: 13})
		lab.expect(caller, own, user)

		lab.record("acme", id, leave)
		assert.ErrorIs(t, lab.failure(caller, own), event.ErrUnavailable, user)
		assert.ErrorIs(t, lab.failure(caller, joined), event.ErrUnavailable, user)
		lab.expect(lab.as("beta", user, "owner"), own, "")
	}

	lab.expect(lab.as("acme", "ada", "owner"), own, "a d")
	lab.expect(lab.as("acme", "root", "admin"), own, "a b banned d deleted replaced")
	assert.ErrorIs(t, lab.failure(keeper, own), event.ErrUnavailable, "any event may change this relation")
	lab.expect(lab.as("beta", "ada", "keeper"), own, "x")
}
