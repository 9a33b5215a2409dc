// Package cqrsflow runs cqrsflow with your own aggregates. [New] adds it to a program that has a router and a login of its
// own. A program that passes the same parts to [Main] has the whole command line (dev, serve, publish, stream, topology,
// …). Its HTTP API, OpenAPI and AsyncAPI documents, policies, console and topics include them next to the built-in
// aggregates.
//
//	package main
//
//	import (
//		"github.com/cqrsflow/cqrsflow"
//
//		"example.com/shop/ticket"
//	)
//
//	func main() { cqrsflow.Main(cqrsflow.Aggregate(ticket.Aggregate)) }
//
// An aggregate is a [decider.Spec]: the pure functions Decide and Evolve, and the protobuf messages that they use, for
// which package schemas makes a codec. Package decider/decidertest tests the functions without a server.
//
// Other parts use the events: a list of the aggregate's streams ([List]), read models in SQL ([ReadModel]), HTTP
// queries of them ([Query]), reactors, which send commands in response to events ([Reactor]), and subscribers, which send
// mails or call other systems ([Subscriber]). Most of them are also a Spec, with functions whose types the compiler
// checks.
//
// docs/tutorial/own-aggregate.md explains all of them; its code is in docs/examples/ticket.
//
// Programs import this package, cqrsflowtest, decider, event, event/principal, schemas, query, consumers/postgres,
// consumers/reactor, consumers/subscribe, producer, experiment, and the packages for tests and the generated messages below
// these. All others belong to cqrsflow itself, and can change without notice. docs/compatibility.md has the details.
package cqrsflow

import (
	"io/fs"
	"os"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/cli"
	"github.com/cqrsflow/cqrsflow/internal/program"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

// Part is something that a program adds to cqrsflow. The order of the parts does not matter.
type Part struct{ part program.Part }

// Main runs the command in os.Args and exits with its exit code. It never returns. If a part is invalid, because its
// name is taken or it handles an event that no aggregate registers, for example, Main prints the error and exits with 1
// before it starts anything.
func Main(parts ...Part) {
	os.Exit(cli.Main(unwrapped(parts)...))
}

func unwrapped(parts []Part) []program.Part {
	all := make([]program.Part, len(parts))
	for i, p := range parts {
		all[i] = p.part
	}
	return all
}

// Aggregate adds an aggregate type. If the spec is invalid, [Main] reports it.
func Aggregate[S proto.Message](a *decider.Aggregate[S], options ...AggregateOption) Part {
	var p program.Part
	p.Type, p.Err = a.Type()
	for _, o := range options {
		o.apply(&p)
	}
	return Part{p}
}

// AggregateOption is an option of [Aggregate], such as [List].
type AggregateOption struct{ apply func(*program.Part) }

// List adds a list of the aggregate's streams as the outside sees them (see decider.Spec's View): GET /v1/tickets and
// /v1/tickets/{id}, and the view tickets in PostgreSQL (id, version, owner, state, created_at, updated_at, and a typed
// column for each field). It needs no code, because the decider folds the states. When the aggregate's Fingerprint is
// raised, new rows are built next to the old ones.
//
// The list can be sorted by the times at which streams were created and updated, and filtered and sorted by the given
// fields, named as in the schema: texts, numbers, bools, enums, times and money, also those of messages in messages
// ("address.city"). The values of a field can be counted (?facets=). Each field gets an index, so adding one needs no new
// rows. A time that is not set matches no filter; other fields count as their zero value.
//
// Policies about the action "tickets.read" decide who may see which rows. Users own the rows whose attribute "owner" is
// their ID (see decider.Spec).
func List(fields ...string) AggregateOption {
	return AggregateOption{func(p *program.Part) { p.Options.List = append([]string{}, fields...) }}
}

// Search makes the [List] searchable: ?q= finds words, phrases and prefixes in the IDs and in the given texts (the first
// 10,000 words of each stream), the best matches first, with highlights. The first text counts most; texts can be in
// lists, such as "notes.text". Without fields, all texts are searched. Raise [Shape] when they change.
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
// set, nothing is due, so Evolve clears it when the deadline no longer applies. Streams that the decider's View hides have no
// deadlines.
//
// The command usually arrives within a second or two after the time. It can arrive more than once, so Decide must check
// whether it still applies. If it leaves the time as it is, it is sent again within a minute. The role api sends it
// as service:react, and it is decided like any other command.
func Deadline(field string, command proto.Message) AggregateOption {
	return AggregateOption{func(p *program.Part) {
		p.Deadlines = append(p.Deadlines, program.Deadline{Field: field, Command: command})
	}}
}

// Metric adds a number by which `cqrsflow compare` compares variants of the aggregate's decisions, such as revenue. of returns
// what the events of one decision add to it. It must be pure and safe for concurrent use. Names are lower case, titles are
// shown in reports.
func Metric(name, title string, of func(events []proto.Message) float64) AggregateOption {
	return AggregateOption{func(p *program.Part) {
		p.Metrics = append(p.Metrics, program.Metric(name, title, of))
	}}
}

// ReadModel adds a read model in PostgreSQL that is written in SQL. It has everything that the built-in ones have:
// migrations, rebuilding, parking, Cqrs-After and metrics.
func ReadModel(s postgres.Spec) Part { return Part{program.Part{ReadModel: &s}} }

// Projection adds a read model that implements postgres.ReadModel itself.
func Projection(p postgres.Projection) Part { return Part{program.Part{Projection: &p}} }

// Reactor adds a reactor, which runs in the role react.
func Reactor(s reactor.Spec) Part { return Part{program.Part{Reactor: &s}} }

// Subscriber adds functions that are called for events, at least once, to send mails or to call other systems. It runs in
// the role project.
func Subscriber(s subscribe.Spec) Part { return Part{program.Part{Subscriber: &s}} }

// Query adds an HTTP query of a read model that the program adds. It has the same authentication, policies and limits
// as the built-in queries.
func Query[T any](s query.Spec[T]) Part {
	o := s.Operation()
	return Part{program.Part{Query: &o}}
}

// Accounts adds users who register, log in with a password and, if they like, a second factor, and have roles: the role
// identity, the aggregate "user", which tells reactors who there is, and their tables, keys and pages in the console. Leave it
// out if another login tells who sends a request.
func Accounts() Part { return Part{program.Part{Accounts: true}} }

// Experiments adds experiments that try variants of decisions on live traffic: the aggregate "experiment", its read model and
// its pages.
func Experiments() Part { return Part{program.Part{Experiments: true}} }

// Policies adds Cedar policies to the built-in ones, for the parts that the program adds. A folder of policies (the
// setting policy.dir) replaces them all. No process starts if they contain a mistake; `policy check` finds it
// beforehand.
func Policies(text string) Part { return Part{program.Part{Policies: text}} }

// Schema adds the comments of all .proto files below schemas to the API's documents. Generated Go code has them only as Go
// comments.
func Schema(schemas fs.FS) Part { return Part{program.Part{Schema: schemas}} }

// Import adds the command `import NAME FILE`, which sends the commands that a file contains and waits until the read models
// have applied them. `dev --import FILE` does the same with the first Import of the program.
func Import(i producer.Import) Part { return Part{program.Part{Import: &i}} }
