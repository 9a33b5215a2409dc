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
	"github.com/cqrsflow/cqrsflow/internal/app/catalog"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

// Publisher publishes commands without waiting for their outcomes.
type Publisher interface {
	// Enqueue publishes a command. The commands of a stream keep the order of the calls. It blocks while too many
	// commands are in flight. If it returns nil, done is called exactly once, from any goroutine; otherwise never.
	Enqueue(
		ctx context.Context,
		cmd wire.Command,
		aggregate, contentType string,
		body []byte,
		done func(wire.Outcome, error),
	) error
}

// Report counts commands by their outcomes.
type Report struct {
	Commands int `json:"commands"`
	// Accepted is the number of commands that this import has applied.
	Accepted int `json:"accepted"`
	// AlreadyImported is the number of commands that an earlier import has applied.
	AlreadyImported int `json:"before"`
	// Rejected counts the commands with a refusal, by error code. It excludes the AlreadyImported
	// commands.
	Rejected map[string]int `json:"refused"`
	// Failed is the number of commands without an outcome.
	Failed int `json:"failed"`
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

// ErrIncomplete means that some commands were rejected or received no outcome.
var ErrIncomplete = errors.New("import incomplete")

// maxAttempts is the maximum number of times that a command is published. The publisher retries commands itself, so
// another attempt is needed only if the processor is down for longer than the timeout of a command.
const maxAttempts = 3

// Run publishes the commands, which belong to the given aggregate types, without waiting for outcomes in between. It
// returns when every command has an outcome, or after the last attempt.
//
// onProgress may be nil. It is called from several goroutines with the number of commands that have newly received an
// outcome.
//
// The error wraps ErrIncomplete, event.ErrConfig, event.ErrInvalid or ctx.Err(). The report is valid even if there is
// an error.
func Run(
	ctx context.Context,
	publisher Publisher,
	types []*aggregates.Type,
	commands []catalog.Imported,
	onProgress func(n int),
) (Report, error) {
	im := &importer{
		publisher:  publisher,
		aggregates: map[string]*aggregates.Type{},
		onProgress: onProgress,
		commands:   commands,
		results:    make([]result, len(commands)),
	}
	for _, t := range types {
		for _, command := range t.Commands {
			im.aggregates[command.Type] = t
		}
	}

	err := im.publishAll(ctx)
	report := im.report()
	if err == nil && (report.Failed > 0 || len(report.Rejected) > 0) {
		err = ErrIncomplete
	}
	if err != nil && im.firstErr != nil {
		err = fmt.Errorf("%w; first: %w", err, im.firstErr)
	}

	return report, err
}

// importer contains the state of one call of Run.
type importer struct {
	publisher Publisher
	// aggregates are the aggregate types, by the types of their commands.
	aggregates map[string]*aggregates.Type
	onProgress func(int)
	commands   []catalog.Imported
	// results contains one element per command. Each is written by the command's callback, and read after the attempt.
	results []result

	// firstErr describes the first command that was rejected or received no outcome.
	firstErrOnce sync.Once
	firstErr     error
}

// publishAll validates the commands and publishes them until all have an outcome or no attempts are left.
func (im *importer) publishAll(ctx context.Context) error {
	if err := im.check(); err != nil {
		return err
	}

	for range maxAttempts {
		keys := im.unfinishedKeys()
		if len(keys) == 0 {
			return nil
		}

		if err := im.publish(ctx, keys); err != nil {
			return err
		}
	}

	return nil
}

// result is the outcome of a command; the zero result means that there is none yet.
type result struct {
	kind event.Kind
	// alreadyImported is set if an earlier import had applied the command.
	alreadyImported bool
	code            string
}

// check finds the errors that can be detected before anything is published. A second command with the same ID for the
// same stream is such an error, because it would be treated as a repeat and counted as already imported.
func (im *importer) check() error {
	type identity struct {
		stream event.Address
		id     string
	}
	numbers := make(map[identity]int, len(im.commands)) // each command's place in the import, counted from 1
	for i := range im.commands {
		command := &im.commands[i]
		typ := codec.Name(command.Body)
		aggregate := im.aggregates[typ]
		if aggregate == nil {
			return fmt.Errorf("%w: the import sends %s, a command that no aggregate of this program registers",
				event.ErrConfig, typ)
		}

		if err := command.Metadata.Check(); err != nil {
			return fmt.Errorf("command %d of the import: %w", i+1, err)
		}

		key := identity{aggregate.At(command.Tenant, command.Stream), command.ID}
		if first, repeated := numbers[key]; repeated && command.ID != "" {
			return fmt.Errorf("%w: commands %d and %d of the import have the same ID %q for %s; each needs a unique ID",
				event.ErrConfig, first, i+1, command.ID, key.stream)
		}

		numbers[key] = i + 1
	}

	return nil
}

// orderingKey returns a key that is equal for commands that may depend on each other. These are the commands of one
// stream or, within a boundary, all commands of one tenant and partition key.
func (im *importer) orderingKey(command *catalog.Imported) string {
	if t := im.aggregates[codec.Name(command.Body)]; t != nil {
		return t.RecordKey(t.At(command.Tenant, command.Stream))
	}

	return ""
}

// publish sends the commands whose ordering key is in keys. It waits for the outcomes of all enqueued commands.
func (im *importer) publish(ctx context.Context, keys map[string]bool) error {
	var outstanding sync.WaitGroup
	defer outstanding.Wait()
	for i := range im.commands {
		command := &im.commands[i]
		if !keys[im.orderingKey(command)] {
			continue
		}

		typ := codec.Name(command.Body)
		aggregate := im.aggregates[typ]
		body, err := codec.MarshalKnown(command.Body)
		if err != nil {
			return fmt.Errorf("encode %s: %w", command.ID, err)
		}

		cmd := wire.Command{
			ID:       command.ID,
			Type:     typ,
			Tenant:   command.Tenant,
			Boundary: aggregate.Boundary,
			Keyed:    aggregate.Keyed,
			Stream:   command.Stream,
			Time:     command.Time,
			Metadata: command.Metadata,
		}
		onOutcome := func(outcome wire.Outcome, err error) {
			defer outstanding.Done()
			im.recordOutcome(i, outcome, err)
		}

		outstanding.Add(1)
		err = im.publisher.Enqueue(ctx, cmd, aggregate.Name, codec.ContentTypeProtobuf, body, onOutcome)
		if err != nil {
			outstanding.Done()
			return fmt.Errorf("publish %s: %w", command.ID, err)
		}
	}

	return nil
}

// recordOutcome stores the outcome of the i-th command. If err is not nil, the command received no outcome.
func (im *importer) recordOutcome(i int, outcome wire.Outcome, err error) {
	stored := &im.results[i]
	command := &im.commands[i]
	switch {
	case err != nil:
		im.firstErrOnce.Do(func() { im.firstErr = fmt.Errorf("%s: %w", command.ID, err) })
		return
	case stored.kind == event.Accepted:
		return // A later attempt has replayed the command. Keep the first result.
	}

	isFirstOutcome := stored.kind == 0
	isDuplicate := outcome.Kind == event.Rejected && outcome.Code == command.DuplicateCode
	*stored = result{kind: outcome.Kind, alreadyImported: outcome.Replayed || isDuplicate, code: outcome.Code}
	if outcome.Kind != event.Accepted && !stored.alreadyImported {
		im.firstErrOnce.Do(func() {
			im.firstErr = fmt.Errorf("%s: %s: %s", command.ID, outcome.Code, outcome.Explanation())
		})
	}
	if im.onProgress != nil && isFirstOutcome {
		im.onProgress(1)
	}
}

// unfinishedKeys returns the ordering keys of the commands that have no outcome. All commands with these keys are
// published again, because a later command may have been rejected only because an earlier command was missing.
func (im *importer) unfinishedKeys() map[string]bool {
	out := map[string]bool{}
	for i := range im.results {
		if im.results[i].kind == 0 {
			out[im.orderingKey(&im.commands[i])] = true
		}
	}

	return out
}

func (im *importer) report() Report {
	counts := Report{Commands: len(im.commands), Rejected: map[string]int{}}
	for i := range im.results {
		switch stored := &im.results[i]; {
		case stored.kind == 0:
			counts.Failed++
		case stored.alreadyImported:
			counts.AlreadyImported++
		case stored.kind == event.Accepted:
			counts.Accepted++
		default:
			counts.Rejected[stored.code]++
		}
	}

	return counts
}
