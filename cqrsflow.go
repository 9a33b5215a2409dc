// Package cqrsflow implements CQRS and event sourcing on Kafka. Commands are records on partitioned topics. The process
// that owns a partition decides its commands, and appends the resulting events exactly once to the topics that form the
// event store. Consumer groups project the events into read models in PostgreSQL.
//
// [New] adds cqrsflow to an application that already has a router and a login:
//
//	app, err := cqrsflow.New(cqrsflow.Config{Kafka: options, Postgres: pool.Config(), Authenticate: login},
//		cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("customer"), cqrsflow.Search("subject")),
//		cqrsflow.Policies(ticket.Policies))
//	…
//	mux.Handle("/v1/", app)
//	err = app.Run(ctx)
//
// Alternatively, package cli builds a complete command line from the same parts. `cqrsflow init` generates such an
// application.
//
// An aggregate is a state with typed handlers (package decider). Other parts use its events:
//
//   - [List] and [Search] list its streams, with filters, pagination and full-text search.
//   - A table sums events up in Go, by a key of your choice (table.Part).
//   - A projection fills SQL tables (projection.Part), and [Query] serves them over HTTP.
//   - A reactor turns events into commands (reactor.Part). Reactors are also known as process managers or sagas.
//   - A subscriber calls other systems (subscriber.Part).
//   - A schedule runs a job at fixed times (schedule.Part).
//
// Every kind of consumer has a package below consumers, with a Spec and a function Part.
//
// [Route] and [Worker] add custom code: HTTP handlers and background work.
//
// In Go, [Client] sends commands, and [Read], [ReadTable] and [RunQuery] run queries.
//
// Each feature is a package that provides a [Part], and is linked only into applications that import it: accounts,
// oidc, gateway, console, experiments, compare, personaldata, otlp and embedded.
package cqrsflow

import (
	"io/fs"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/part"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Part is something that an application adds to cqrsflow, such as an aggregate type, a projection or a feature. The
// order of the parts does not matter.
//
// Create parts with the functions of this package, such as [Aggregate], or with the function Part of a consumer's or a
// feature's package. The zero Part is invalid, and [New] returns an error for it.
type Part = part.Part

// Aggregate adds an aggregate type. If the aggregate is invalid, [New] returns an error.
func Aggregate[S proto.Message](a *decider.Aggregate[S], options ...AggregateOption) Part {
	var p program.Entry
	p.Type, p.Err = aggregates.TypeOf(a)
	for _, o := range options {
		o.apply(&p)
	}

	return program.PartOf(p)
}

// AggregateOption is an option of [Aggregate], such as [List].
type AggregateOption struct{ apply func(*program.Entry) }

// List adds a list of the aggregate's streams, with their states as clients see them (see [decider.View]). For tickets,
// it adds GET /v1/tickets, GET /v1/tickets/{id}, and the SQL view "tickets" in PostgreSQL. The SQL view has the columns
// id, version, state, created_at and updated_at, a column for each [decider.Relation], and a typed column for each of
// the given fields. A list needs no code, because the aggregate's event handlers compute the states. When the
// [ListVersion] or the aggregate's [decider.Version] is raised, new rows are built next to the old rows.
//
// The list can be sorted by the times at which streams were created and updated. It can be filtered and sorted by the
// given fields, and their values can be counted (?facets=). Name the fields as in the schema. They can be strings,
// numbers, bools, enums, times, money, google.type.Date and google.type.Decimal, also inside nested messages
// ("address.city"). Each field gets an index, so adding a field needs no rebuild. Queries by a new field work at once,
// but are slower until PostgreSQL has created the index, for which it first waits for all older transactions, such as a
// running pg_dump. A negated filter (?customer.not=) cannot use the index, so on a large list, combine it with another
// filter.
//
// A time, a date or a decimal that is not set, or not valid, matches no filter. A number, amount or bool that is not
// set counts as its zero value, so ?maxTotal=20 also matches the rows without an amount, unless you also filter by the
// currency. There is no filter for an empty string or an unset enum. To find such rows, write a [Query].
//
// A filter can have several values, and a stream matches if it has any of them: ?status=open&status=waiting. Repeated
// strings, enums and integers ("tags", "lines.sku") can be used to filter and count, but not to sort. In the counts
// (?facets=), a stream adds one to each distinct value that it contains. Repeated fields have no ranges. Each filter is
// checked separately, so filters by "lines.sku" and by "lines.quantity" may match different lines.
//
// Policies for the action "tickets.read" decide which rows a caller may see. They can restrict users to the rows to
// which these users are related (see [decider.Relation]).
//
// Times are compared to the microsecond. The createdAt and updatedAt of a row are the recorded times of the event that
// has created the stream, and of its latest event.
//
// A list that is added later is filled from the events in Kafka. Until it has caught up, queries wait, and then fail
// with [query.ErrBehind]. While a deployment rebuilds a list, a new process reads the previous release's list, which
// may no longer be updated. Its responses then have the field "filling" and the header "Cqrs-Stale: filling".
func List(fields ...string) AggregateOption {
	return AggregateOption{func(p *program.Entry) { p.Options.List = append([]string{}, fields...) }}
}

// Alphabetical sorts strings of the [List] as a dictionary does: adam, de Vries, Émile, Zoe. Other strings are sorted
// by their code points, as suits IDs. Neither order depends on the locale of PostgreSQL, and both consider the first
// 100 characters. Raise the [ListVersion] when these fields change.
func Alphabetical(fields ...string) AggregateOption {
	return AggregateOption{func(p *program.Entry) {
		p.Options.Alphabetical = append(p.Options.Alphabetical, fields...)
	}}
}

// Search adds full-text search to the [List]. The parameter ?q= finds words, phrases and prefixes in the stream IDs and
// in the given string fields. Phrases are found in the first 10,000 words of each stream, and a response that may lack
// a later one has the field "incomplete". The best matches come first, with highlights. The first field has the highest
// weight. A field can be inside a repeated field, such as "notes.text".
//
// Without fields, all string fields are searched. Raise the [ListVersion] when the searched fields change.
//
// A word with an apostrophe is also found without the part before it: both "loreal" and "oreal" find "L'Oréal".
func Search(fields ...string) AggregateOption {
	return AggregateOption{func(p *program.Entry) {
		p.Options.Search = append([]string{}, fields...)
		if p.Options.List == nil {
			p.Options.List = []string{}
		}
	}}
}

// ListVersion sets the version of the [List], from 1 to 999. The default is 1. Raise the version when:
//
//   - the [decider.View] or its message changes,
//   - a [decider.Relation] is added, removed or changed,
//   - the fields of [Search] or [Alphabetical] change, or
//   - the fields of [List] change, and Elasticsearch mirrors the list.
//
// A higher version rebuilds the list and its search index next to the old ones. The command processor keeps its
// snapshots and its local stores. A higher [decider.Version] rebuilds the list, too, whatever the list's version is.
//
// If you roll a deployment back, a different change needs a further number, because the rows that were built under the
// former one may still exist.
//
// If n is out of range, or the aggregate has no list, [New] returns an error.
func ListVersion(n int) AggregateOption {
	return AggregateOption{func(p *program.Entry) { p.Options.Version = &n }}
}

// PublicList lets callers without a login reach the [List] and its items, also as live queries. It does not open
// events, earlier states or commands. A policy must also permit the action, such as "tickets.read", to any principal
// or to Anonymous; otherwise these callers get 401. Hide private fields with [decider.View].
//
// personalFields names the fields with personal data that everybody may see, such as "author.name". [New] returns an
// error if the list has another one. It tries a view on sample states, so it can miss a copy that has a rare condition.
//
// With [Tenants], a caller without a login selects any tenant with the parameter "tenant". If the aggregate has no
// list, [New] returns an error.
func PublicList(personalFields ...string) AggregateOption {
	return AggregateOption{func(p *program.Entry) {
		p.Options.Public = true
		p.Options.PublicFields = personalFields
	}}
}

// Deadline sends a command to a stream when the time in a field of its state is reached, for example to let an unpaid
// booking expire. The field must be a google.protobuf.Timestamp, and the aggregate needs a [List]. If the field is not
// set, no command is due, so an event handler should clear the field when the deadline no longer applies. A deadline
// also applies if [decider.View] omits the field or hides the stream.
//
// The argument at says which effective time the command and its events have, and so do the commands of the reactors
// that follow from them. The two times differ much after an outage, and if the field is set to a time in the past.
//
// The command usually arrives within a second or two after the time. Deadlines are found in the list, which can lag
// behind. The command's handler is therefore called only if the deadline is still due in the stream's current state.
// A command that is rejected or appends no events is sent again within a minute. The "api" role sends the command, with
// the principal "service:react".
//
// The command's events must clear the field or move it to a later time, because they would otherwise be appended again
// and again. That time may be in the past, so that a recurring deadline can catch up after an outage, but it must not
// be the command's RecordedTime. Any other decision with events is rejected with the code "deadline_unchanged".
//
// The field need not be one of those in [List]. Register the handler with [decider.Internal] if only the deadline may
// send the command. Operators see a deadline as a consumer, which they can pause. Its name consists of the aggregate
// and the field, such as "invoice.keepUntil" for the field keep_until.
func Deadline(field string, command proto.Message, at DeadlineTime) AggregateOption {
	declared := program.Deadline{Field: field, Command: command, Time: program.DeadlineTime(at)}
	return AggregateOption{func(p *program.Entry) { p.Deadlines = append(p.Deadlines, declared) }}
}

// DeadlineTime selects the effective time of the command of a [Deadline], which its handler gets as CommandInfo.Time.
// The time at which the command is decided is always in CommandInfo.RecordedTime.
type DeadlineTime string

const (
	// DueTime is the time in the deadline's field. A fee that was due on 20 August is booked on that day, however late
	// the command is sent. If the handler computes the next deadline from this time, each missed period is made up for.
	DueTime = DeadlineTime(program.DueTime)
	// FiringTime is the time at which the command is decided. If the handler computes the next deadline from this time,
	// an outage causes only one command, as suits a weekly reminder.
	FiringTime = DeadlineTime(program.FiringTime)
)

// Query adds an HTTP query on the read model of a custom projection. It has the same authentication, policies and
// limits as the built-in queries.
func Query[T any](s query.Spec[T]) Part {
	o := queryserver.OperationOf(s)
	return program.PartOf(program.Entry{Query: &o})
}

// Policies adds Cedar policies for the application's parts to the built-in policies. A folder of policies (the setting
// policy.dir) replaces both these policies and the built-in ones. If a policy contains a mistake, the application fails
// to start. Run `policy check` to find mistakes beforehand.
func Policies(text string) Part { return program.PartOf(program.Entry{Policies: text}) }

// Tenants adds multi-tenancy. Every stream belongs to a tenant, unless its aggregate is [decider.Shared]. The same ID
// in two tenants names two different streams.
//
// A caller's tenant is [principal.Principal.Tenant], which comes from [Config.Authenticate] or from a claim in an
// OpenID Connect token. A service selects a tenant with [principal.WithTenant] or with the header Cqrs-Tenant. A caller
// without a tenant gets [event.ErrNoTenant], which is 403 over HTTP.
//
// Commands, lists, search, history, reactors, deadlines, subscribers and custom SQL (see projection.Spec) stay within
// the tenant. Tenants do not have to be created. This part cannot be added to or removed from a system whose topics
// already exist. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/tenants.md for details.
func Tenants() Part { return program.PartOf(program.Entry{Tenants: true}) }

// Removed declares that the aggregate types, reactors, subscribers, schedules or outbound topics with these names are
// missing on purpose, and were not renamed. Their data is neither deleted nor read. Keep the declaration in later
// releases, like a reserved field of a protobuf message.
//
// A name can also be that of a deleted handler, such as "payouts:order.v1.Paid:wallet.v1.Credit", which the error at
// the start gives. Remove a handler only when its consumer has finished all events that need it.
//
// Streams and progress are stored under names, so a renamed part would start without its data. An application therefore
// fails to start if it lacks an aggregate type that has events, or if it lacks one of the other parts and has a new
// part of the same kind. A rollback needs no declaration. Two different applications with the same topic prefix see
// each other's data, so each must declare the parts that it lacks. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/schema-evolution.md for how to rename a part.
func Removed(names ...string) Part { return program.PartOf(program.Entry{Removed: names}) }

// ProtoFiles adds the comments of all .proto files in schemas to the API documentation. The files are needed because
// generated Go code does not provide the comments at run time. The application fails to start if a .proto file no
// longer matches the Go code that was generated from it.
func ProtoFiles(schemas fs.FS) Part { return program.PartOf(program.Entry{Schema: schemas}) }
