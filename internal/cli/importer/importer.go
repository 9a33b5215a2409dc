// Package importer publishes the commands of an import.
package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Publisher publishes commands without waiting for their outcomes.
type Publisher interface {
	// Enqueue publishes a command. The commands of a stream keep the order of the calls. It blocks while too many
	// commands are in flight. If it returns nil, done is called exactly once, from any goroutine; otherwise never.
	Enqueue(
		ctx context.Context,
		cmd event.Command,
		aggregate, contentType string,
		body []byte,
		done func(event.Outcome, error),
	) error
}

// Report counts commands by their outcomes.
type Report struct {
	Commands int `json:"commands"`
	// Accepted counts new commands, and Before those that an earlier import had carried out.
	Accepted        int `json:"accepted"`
	AlreadyImported int `json:"before"`
	// Rejected counts all other rejections by code. Failed counts commands without an outcome.
	Rejected map[string]int `json:"refused"`
	Failed   int            `json:"failed"`
}

// String returns the report as one sentence.
func (r *Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d commands: ", r.Commands)
	if r.AlreadyImported == r.Commands {
		b.WriteString("everything had been imported before, nothing changed")
		return b.String()
	}

	fmt.Fprintf(&b, "%d accepted", r.Accepted)
	if r.AlreadyImported > 0 {
		fmt.Fprintf(&b, ", %d imported before", r.AlreadyImported)
	}

	for _, code := range slices.Sorted(maps.Keys(r.Rejected)) {
		fmt.Fprintf(&b, ", %d rejected (%s)", r.Rejected[code], code)
	}

	if r.Failed > 0 {
		fmt.Fprintf(&b, ", %d without an outcome", r.Failed)
	}

	return b.String()
}

// ErrIncomplete means that some commands were refused or got no outcome.
var ErrIncomplete = errors.New("import incomplete")

// rounds is how often commands are published until all have an outcome. The publisher itself retries commands; more
// rounds are needed if the processor is down for longer than a command waits.
const rounds = 3

// Run publishes the commands, which belong to the given aggregate types, without waiting for outcomes in between. It
// returns when every command has one. answered, if not nil, is called from several goroutines with the number of
// commands that have got their outcomes. The error wraps ErrIncomplete or event.ErrConfig, or is that of ctx. The
// report is valid even if there is an error.
func Run(
	ctx context.Context,
	p Publisher,
	types []*aggregates.Type,
	all []producer.Imported,
	answered func(n int),
) (Report, error) {
	im := &importer{
		publisher:  p,
		aggregates: map[string]*aggregates.Type{},
		answered:   answered,
		all:        all,
		results:    make([]result, len(all)),
	}
	for _, t := range types {
		for _, c := range t.Commands {
			im.aggregates[c.Type] = t
		}
	}

	err := im.check()
	todo := im.unfinished()
	for n := 0; n < rounds && len(todo) > 0 && err == nil; n++ {
		err = im.publish(ctx, todo)
		todo = im.unfinished()
	}

	r := im.report()
	if err == nil && (r.Failed > 0 || len(r.Rejected) > 0) {
		err = ErrIncomplete
	}
	if err != nil && im.first != nil {
		err = fmt.Errorf("%w; first: %w", err, im.first)
	}

	return r, err
}

type importer struct {
	publisher Publisher
	// aggregates are the aggregate types, by the types of their commands.
	aggregates map[string]*aggregates.Type
	answered   func(int)
	all        []producer.Imported
	// results are written by the publisher's callbacks, one each, and read after the round.
	results []result

	once  sync.Once
	first error
}

// result is the outcome of a command; the zero result means that there is none yet.
type result struct {
	kind event.Kind
	// before is set if an earlier import had carried out the command.
	before bool
	code   string
}

// check finds the mistakes that are known before anything is published. A second command with the same ID for a
// stream would be taken for a repeat, and counted as imported before.
func (im *importer) check() error {
	type identity struct {
		stream event.Address
		id     string
	}
	numbers := make(map[identity]int, len(im.all))
	for i := range im.all {
		c := &im.all[i]
		typ := schemas.Name(c.Body)
		aggregate := im.aggregates[typ]
		if aggregate == nil {
			return fmt.Errorf("%w: the import sends %s, a command that no aggregate of this program registers",
				event.ErrConfig, typ)
		}

		key := identity{aggregate.At(c.Tenant, c.Stream), c.ID}
		if first, repeated := numbers[key]; repeated && c.ID != "" {
			return fmt.Errorf("%w: commands %d and %d of the import have the same ID %q for %s; each needs a unique ID",
				event.ErrConfig, first, i+1, c.ID, key.stream)
		}

		numbers[key] = i + 1
	}

	return nil
}

// key is the same for commands that may depend on each other: those of a stream or, in a boundary, of a tenant.
func (im *importer) key(c *producer.Imported) string {
	if t := im.aggregates[schemas.Name(c.Body)]; t != nil {
		return t.At(c.Tenant, c.Stream).RecordKey()
	}

	return ""
}

// publish sends the commands with some keys and waits for the outcomes of all that were accepted for sending.
func (im *importer) publish(ctx context.Context, keys map[string]bool) error {
	var outstanding sync.WaitGroup
	defer outstanding.Wait()
	for i := range im.all {
		c := &im.all[i]
		if !keys[im.key(c)] {
			continue
		}

		typ := schemas.Name(c.Body)
		aggregate := im.aggregates[typ]
		body, err := schemas.Marshal(c.Body)
		if err != nil {
			return fmt.Errorf("encode %s: %w", c.ID, err)
		}

		outstanding.Add(1)
		err = im.publisher.Enqueue(ctx, event.Command{
			ID:       c.ID,
			Type:     typ,
			Tenant:   c.Tenant,
			Boundary: aggregate.Boundary,
			Stream:   c.Stream,
			Time:     c.Time,
		}, aggregate.Name, schemas.ContentTypeProtobuf, body,
			func(o event.Outcome, err error) {
				defer outstanding.Done()
				im.done(i, o, err)
			})
		if err != nil {
			outstanding.Done()
			return fmt.Errorf("publish %s: %w", c.ID, err)
		}
	}

	return nil
}

func (im *importer) done(i int, o event.Outcome, err error) {
	r, c := &im.results[i], &im.all[i]
	switch {
	case err != nil:
		im.once.Do(func() { im.first = fmt.Errorf("%s: %w", c.ID, err) })
		return
	case r.kind == event.Accepted:
		return // a later round replays it
	}

	first := r.kind == 0
	*r = result{kind: o.Kind, before: o.Replayed || o.Kind == event.Rejected && o.Code == c.DuplicateCode, code: o.Code}
	if o.Kind != event.Accepted && !r.before {
		im.once.Do(func() { im.first = fmt.Errorf("%s: %s: %s", c.ID, o.Code, o.Message) })
	}
	if im.answered != nil && first {
		im.answered(1)
	}
}

// unfinished returns the streams with a command that got no outcome. All of their commands are published again, because
// a later one may have been rejected for want of an earlier one.
func (im *importer) unfinished() map[string]bool {
	out := map[string]bool{}
	for i := range im.results {
		if im.results[i].kind == 0 {
			out[im.key(&im.all[i])] = true
		}
	}

	return out
}

func (im *importer) report() Report {
	r := Report{Commands: len(im.all), Rejected: map[string]int{}}
	for i := range im.results {
		switch res := &im.results[i]; {
		case res.kind == 0:
			r.Failed++
		case res.before:
			r.AlreadyImported++
		case res.kind == event.Accepted:
			r.Accepted++
		default:
			r.Rejected[res.code]++
		}
	}

	return r
}
