package process

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	"github.com/cqrsflow/cqrsflow/topology"
)

func open(t *testing.T, url string) *registry {
	t.Helper()
	r, err := newRegistry(registryConfig{URL: url, Prefix: "shop", Types: shoptest.Types()})
	if err != nil {
		t.Fatal(err)
	}

	return r
}

func plan(t *testing.T, r *registry) topology.Plan {
	t.Helper()
	var p topology.Plan
	if err := r.Plan(t.Context(), &p); err != nil {
		t.Fatal(err)
	}

	return p
}

// Every message of every topic is registered once. After that, each event has an ID.
func TestRegister(t *testing.T) {
	fake := srfake.New()
	t.Cleanup(fake.Close)
	r := open(t, fake.URL())
	if _, err := r.Schemas(t.Context()); !errors.Is(err, topology.ErrNotApplied) {
		t.Errorf("before the schemas are registered: %v, want ErrNotApplied", err)
	}

	p := plan(t, r)
	i := slices.IndexFunc(p.Changes, func(c topology.Change) bool { return c.Topic == "shop.order.events" })
	if i < 0 || !slices.Contains(p.Changes[i].Schemas, "order.v1.OrderPaid") || len(p.Problems) > 0 {
		t.Fatalf("got %+v, want a change that registers OrderPaid, and no problems", p)
	}

	if err := r.Apply(t.Context(), p); err != nil {
		t.Fatal(err)
	}

	if p := plan(t, r); len(p.Changes)+len(p.Problems) > 0 {
		t.Errorf("after apply, the plan still has %+v", p)
	}

	schemas, err := r.Schemas(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for _, typ := range []string{"order.v1.OrderPaid", "customer.v1.PurchaseRecorded", record.OutcomeType} {
		if _, ok := schemas[typ]; !ok {
			t.Errorf("%s has no schema", typ)
		}
	}

	paid, ok := fake.GetSchema("shop.order.events-order.v1.OrderPaid", 1)
	if !ok || len(paid.References) != 0 || !strings.Contains(paid.Schema.Schema, "message OrderPaid") {
		t.Errorf("got %+v, want a self-contained schema of OrderPaid", paid)
	}

	for _, subject := range []string{
		"shop.order.commands-order.v1.PayOrder",
		"shop.customer.outcomes-cqrsflow.v1.Outcome",
	} {
		if !fake.SubjectExists(subject) {
			t.Errorf("%s is not registered", subject)
		}
	}
}

// The registry decides which schemas are compatible, and a plan reports the result. Registering an incompatible schema
// is a configuration error, because a retry cannot succeed.
func TestIncompatible(t *testing.T) {
	fake := srfake.New()
	t.Cleanup(fake.Close)
	r := open(t, fake.URL())
	if err := r.Apply(t.Context(), plan(t, r)); err != nil {
		t.Fatal(err)
	}

	subject := "shop.order.events-order.v1.OrderPaid"
	fake.Intercept(func(w http.ResponseWriter, req *http.Request) bool {
		if !strings.Contains(req.URL.Path, subject) {
			return false
		}

		w.Header().Set("Content-Type", "application/json")
		switch {
		case strings.HasPrefix(req.URL.Path, "/compatibility/") && !strings.HasSuffix(req.URL.Path, "/versions"):
			_, _ = w.Write([]byte(`{"is_compatible":true}`)) // Only an earlier version conflicts, not the latest.
		case strings.HasPrefix(req.URL.Path, "/compatibility/"):
			_, _ = w.Write([]byte(`{"is_compatible":false}`))
		case strings.HasSuffix(req.URL.Path, "/versions"):
			w.WriteHeader(http.StatusConflict)
			_, _ = w.Write([]byte(`{"error_code":409,"message":"no"}`))
		default:
			w.WriteHeader(http.StatusNotFound)
			_, _ = w.Write([]byte(`{"error_code":40403,"message":"Schema not found"}`))
		}

		return true
	})
	p := plan(t, r)
	if len(p.Changes) != 0 || len(p.Problems) != 1 || p.Problems[0].Topic != "shop.order.events" ||
		!strings.Contains(p.Problems[0].Message, subject) {
		t.Errorf("got %+v, want no changes and one problem that names the subject", p)
	}

	p = topology.Plan{
		Changes: []topology.Change{
			{Action: topology.RegisterSchemas, Topic: "shop.order.events", Schemas: []string{"order.v1.OrderPaid"}},
		},
	}
	if err := r.Apply(t.Context(), p); !errors.Is(err, event.ErrConfig) || errors.Is(err, event.ErrUnavailable) ||
		!strings.Contains(err.Error(), "not compatible") {
		t.Error(err)
	}
}

func TestUnusableRegistries(t *testing.T) {
	if _, err := newRegistry(registryConfig{URL: "http://ada:secret@registry"}); !errors.Is(err, event.ErrConfig) ||
		strings.Contains(err.Error(), "secret") {
		t.Errorf("a password in the URL: %v, want ErrConfig without the password", err)
	}

	fake := srfake.New(srfake.WithAuth("Basic YWRhOmFkYQ=="))
	r := open(t, fake.URL())
	if _, err := r.Schemas(t.Context()); !errors.Is(err, event.ErrConfig) {
		t.Errorf("without a login: %v, want ErrConfig", err)
	}

	fake.Close()
	if _, err := r.Schemas(t.Context()); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("a stopped registry: %v, want ErrUnavailable", err)
	}
}

func TestANestedEventIsRefused(t *testing.T) {
	t.Parallel()
	nested := &aggregates.Type{Events: []string{"google.protobuf.DescriptorProto.ReservedRange"}}
	_, err := newRegistry(registryConfig{URL: "http://registry", Types: []*aggregates.Type{nested}})
	require.ErrorContains(t, err, "is a nested message")
}
