package apitest

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/account"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Start is the time at which the fakes decide commands and create rows.
var Start = time.Date(2026, 1, 31, 12, 0, 0, 123456000, time.UTC)

// Types returns the aggregate types of a fixture: order, customer and account.
func Types(t testing.TB) []*aggregates.Type {
	t.Helper()
	o, err := aggregates.TypeOf(order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	c, err := aggregates.TypeOf(customer.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	// An aggregate for which this package has no code of its own.
	a, err := aggregates.TypeOf(account.Aggregate.With(decider.Handle(account.Deposit)))
	if err != nil {
		t.Fatal(err)
	}

	return []*aggregates.Type{o, c, a}
}

// Fixture is an API with fakes behind it.
type Fixture struct {
	T   testing.TB
	API *apiserver.API
	// Config is the configuration of API.
	Config      apiserver.Config
	Log         *bytes.Buffer
	Processor   *Processor
	Orders      *Rows
	Customers   *Rows
	History     *History
	DeadLetters DeadLetters
	Models      map[string]*ReadModel
}

// New returns a fixture without authentication, policies or documents. The changes are applied to its default setup.
func New(t testing.TB, changes ...func(*Setup)) *Fixture {
	t.Helper()
	all := Types(t)
	f := &Fixture{
		T:           t,
		Log:         &bytes.Buffer{},
		Processor:   NewProcessor(all),
		Orders:      &Rows{indexed: true},
		Customers:   &Rows{},
		History:     &History{},
		DeadLetters: DeadLetters{},
		Models:      map[string]*ReadModel{},
	}
	progress := map[string]readstore.Progress{}
	for _, name := range []string{"orders", "customers", "daily_sales", "history", "experiments", "orders_search"} {
		f.Models[name] = &ReadModel{}
		progress[name] = f.Models[name]
	}

	sources := queryserver.Sources{
		Partitions:    func(string) int32 { return 12 },
		CustomQueries: []queryserver.CustomQuery{NoSales()},
		History:       f.History,
		DeadLetters:   f.DeadLetters,
		Progress:      progress,
		Lists: []queryserver.List{
			ListOf(t, all[0], enginetest.Orders, f.Orders),
			ListOf(t, all[1], enginetest.Customers, f.Customers),
		},
	}
	s := Setup{
		Config:     apiserver.Config{Commands: f.Processor},
		Sources:    sources,
		Aggregates: all,
		Logger:     slog.New(slog.NewTextHandler(f.Log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Models:     []readstore.Model{f.Orders.model, f.Customers.model, SalesModel},
	}
	for _, change := range changes {
		change(&s)
	}

	cfg, err := s.APIConfig()
	if err != nil {
		t.Fatal(err)
	}

	a, err := apiserver.NewWithoutDocuments(cfg)
	if err != nil {
		t.Fatal(err)
	}

	f.API = a
	f.Config = cfg
	return f
}

// BuildDocuments replaces the API with one that also serves the documents, built from the current Config. New omits
// them, because building them takes longer than everything else.
func (f *Fixture) BuildDocuments() error {
	documented, err := apiserver.New(f.Config)
	if err != nil {
		return err
	}

	f.API = documented
	return nil
}
