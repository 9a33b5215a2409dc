// Package cqrsflow is CQRS and event sourcing on Kafka. Commands are records on partitioned topics. The partition's
// owner decides them, and appends the events exactly once to the topics that are the event store. Consumer groups
// project the events into read models in PostgreSQL.
//
// [New] adds it to a program that has a router and a login of its own:
//
//	app, err := cqrsflow.New(cqrsflow.Config{Kafka: options, Postgres: pool.Config(), Authenticate: login},
//		cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("customer"), cqrsflow.Search("subject")),
//		cqrsflow.Policies(ticket.Policies))
//	…
//	mux.Handle("/v1/", app)
//	err = app.Run(ctx)
//
// Package cli gives the same parts a whole command line instead. `cqrsflow init` writes such a program.
//
// An aggregate is a state with typed handlers (package decider). Other parts use its events: a list of its streams with
// filters, pagination and full-text search ([List], [Search]), projections into SQL tables ([Projection]) with queries
// ([Query]), reactors, also known as process managers or sagas ([Reactor]), and subscribers, which call other systems
// ([Subscriber]). From Go, [Client] sends commands, and [Read] and [Ask] query.
//
// Each feature is a package with a function Part, and is linked only into programs that import it: accounts, oidc,
// gateway, console, experiments, compare, consumers/elasticsearch, otlp and embedded. docs/compatibility.md lists the
// packages that are promised.
package cqrsflow

import (
	"io/fs"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

// Part is something that an application adds to cqrsflow, such as an aggregate type, a projection or a feature. The
// order of the parts does not matter.
//
// Create parts with the functions of this package, such as [Aggregate], or with the Part function of a feature. The
// zero Part is invalid, and [New] returns an error for it.
type Part struct{ part }

// part is embedded under an unexported name, so that only package app can read and write it. See app.AnyPart.
type part = app.Part

func newPart(p program.Part) Part { return Part{app.PartOf(p)} }

// Aggregate adds an aggregate type. If it is invalid, [New] reports it.
func Aggregate[S proto.Message](a *decider.Aggregate[S], options ...AggregateOption) Part {
	var p program.Part
	p.Type, p.Err = aggregates.TypeOf(a)
	for _, o := range options {
		o.apply(&p)
	}

	return newPart(p)
}

// AggregateOption is an option of [Aggregate], such as [List].
type AggregateOption struct{ apply func(*program.Part) }

// List adds a list of the aggregate's streams as the outside sees them (see decider.View): GET /v1/tickets and
// /v1/tickets/{id}, and the view tickets in PostgreSQL (id, version, owner, state, created_at, updated_at, and a typed
// column for each field). It needs no code, because the decider folds the states. When the aggregate's decider.Version
// is raised, new rows are built next to the old ones.
//
// The list can be sorted by the times at which streams were created and updated, and filtered and sorted by the given
// fields, named as in the schema: texts, numbers, bools, enums, times and money, also those of messages in messages
// ("address.city"). The values of a field can be counted (?facets=). Each field gets an index, so adding one needs no
// new rows. A time that is not set matches no filter; numbers and bools count as their zero value.
//
// A filter can have several values, of which a stream needs any: ?status=open&status=waiting. Repeated texts, enums and
// integers ("tags", "lines.sku") can be filtered and counted, but not sorted by. Each stream counts once for each of
// its distinct values.
//
// Policies about the action "tickets.read" decide who may see which rows. Users own the rows whose attribute "owner" is
// their ID (see decider.Attributes).
func List(fields ...string) AggregateOption {
	return AggregateOption{func(p *program.Part) { p.Options.List = append([]string{}, fields...) }}
}

// Search adds full-text search to the [List]: ?q= finds words, phrases and prefixes in the IDs and in the given texts
// (the first 10,000 words of each stream), the best matches first, with highlights. The first text counts most; texts
// can be in lists, such as "notes.text". Without fields, all texts are searched. Raise the aggregate's decider.Version
// when they change.
func Search(fields ...string) AggregateOption {
	return AggregateOption{func(p *program.Part) {
		p.Options.Search = append([]string{}, fields...)
		if p.Options.List == nil {
			p.Options.List = []string{}
		}
	}}
}

// Deadline sends a command to a stream when the time in a field of its state has come, so that an unpaid booking
// expires, for example. The field is a google.protobuf.Timestamp, and one of the fields of the [List]. If it is not
// set, nothing is due, so an event handler clears it when the deadline no longer applies. Streams that decider.View
// hides have no deadlines.
//
// The command usually arrives within a second or two after the time. Its handler is called only if the
// stream's current state is due, however far the list lags behind. If the command leaves the time as it is, it is sent
// again within a minute. The role api sends it as service:react.
func Deadline(field string, command proto.Message) AggregateOption {
	return AggregateOption{func(p *program.Part) {
		p.Deadlines = append(p.Deadlines, program.Deadline{Field: field, Command: command})
	}}
}

// Projection adds a custom projection, which fills a read model in PostgreSQL. Like the built-in projections, it has
// migrations, rebuilds, a dead-letter queue and metrics, and it supports the header Cqrs-After.
func Projection(spec postgres.Spec) Part { return newPart(program.Part{Projection: &spec}) }

// Reactor adds a reactor, which runs in the role react.
func Reactor(s reactor.Spec) Part { return newPart(program.Part{Reactor: &s}) }

// Subscriber adds functions that are called for events, at least once, to send mails or to call other systems. It runs
// in the role project.
func Subscriber(s subscribe.Spec) Part { return newPart(program.Part{Subscriber: &s}) }

// Query adds an HTTP query of a read model that the program adds. It has the same authentication, policies and limits
// as the built-in queries.
func Query[T any](s query.Spec[T]) Part {
	o := readstore.OperationOf(s)
	return newPart(program.Part{Query: &o})
}

// Policies adds Cedar policies to the built-in ones, for the parts that the program adds. A folder of policies (the
// setting policy.dir) replaces them all. No process starts if they contain a mistake; `policy check` finds it
// beforehand.
func Policies(text string) Part { return newPart(program.Part{Policies: text}) }

// Tenants adds multi-tenancy: every stream belongs to a tenant, unless its aggregate is decider.Shared, and the same ID
// in two tenants is two streams. A caller's tenant is principal.Principal.Tenant, from [Config].Authenticate or a
// provider's claim. A service names one with principal.WithTenant, or the header Cqrs-Tenant. A caller without a tenant
// gets event.ErrNoTenant, over HTTP 403.
//
// Commands, lists, search, history, reactors, deadlines, subscribers, and the program's own SQL (see postgres.Spec)
// stay within the tenant. Tenants need not be created. The part cannot be added to, or removed from, a system that has
// topics. docs/tenants.md has the rest.
func Tenants() Part { return newPart(program.Part{Tenants: true}) }

// Schema adds the comments of all .proto files below schemas to the API's documents. Generated Go code has them only as
// Go comments. The program does not start if a file has changed since its code was generated.
func Schema(schemas fs.FS) Part { return newPart(program.Part{Schema: schemas}) }

// Import adds the command `import NAME FILE`, which sends the commands that a file contains and waits until the read
// models have applied them. `dev --import FILE` does the same with the first Import of the program.
func Import(i producer.Import) Part { return newPart(program.Part{Import: &i}) }
