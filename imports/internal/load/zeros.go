package load

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// spelled is a key or a stream ID in a row.
type spelled struct {
	entry *plan.Entry
	text  string
}

// namespace contains IDs that are compared with each other: the keys of an import, or the streams of an aggregate type.
type namespace struct {
	// noun is "key" or "stream".
	noun string
	// digits describes the IDs that exist, and those of the plan.
	digits plan.Digits
	// idsOf returns the IDs of an entry that belong to the namespace.
	idsOf func(*plan.Entry) []string
	// existing returns those of some IDs that earlier commands have used.
	existing func(ctx context.Context, ids []string) (map[string]bool, error)
}

// checkZeros returns an error if a new key or stream differs from a known one only in its leading zeros.
func (h *history) checkZeros(ctx context.Context, past pastImports) error {
	keys := map[string]*namespace{}
	streams := map[string]*namespace{}
	for _, file := range h.Plan.Files {
		if keys[file.Name] == nil {
			keys[file.Name] = h.keysOf(file.Name, past[file.Name])
		}

		keys[file.Name].digits.Merge(file.Digits)
		for aggregate, digits := range file.StreamDigits {
			if streams[aggregate] == nil {
				found, err := h.streamsOf(ctx, aggregate)
				if err != nil {
					return err
				}

				streams[aggregate] = found
			}

			streams[aggregate].digits.Merge(*digits)
		}
	}

	for _, space := range slices.Concat(slices.Collect(maps.Values(keys)), slices.Collect(maps.Values(streams))) {
		if space.digits.IsAmbiguous() {
			if err := space.check(ctx, h.Plan); err != nil {
				return err
			}
		}
	}

	return nil
}

// keysOf returns the keys of an import. past may be nil.
func (h *history) keysOf(name string, past *pastImport) *namespace {
	space := &namespace{noun: "key"}
	if past != nil {
		space.digits.Merge(past.digits)
	}

	space.idsOf = func(entry *plan.Entry) []string {
		if entry.File().Name != name {
			return nil
		}

		return []string{entry.Key}
	}
	space.existing = func(ctx context.Context, keys []string) (map[string]bool, error) {
		ids := plan.IDsOf(name)
		rows := make([]string, len(keys))
		for i, key := range keys {
			rows[i] = ids.OfRow(key)
		}

		byRow, err := h.effectsOf(ctx, rows)
		exists := map[string]bool{}
		for i, key := range keys {
			exists[key] = byRow[rows[i]] != nil
		}

		return exists, err
	}
	return space
}

// streamsOf returns the streams of an aggregate type, however they were created.
func (h *history) streamsOf(ctx context.Context, aggregate string) (*namespace, error) {
	space := &namespace{noun: "stream"}
	tenant := h.tenantOf(h.Plan.Aggregate(aggregate))
	var counts jobs.DigitCounts
	err := h.query(ctx, func() (err error) {
		counts.Padded, err = readstore.PaddedStreamLengths(ctx, *h.Pool, tenant, aggregate)
		return err
	})

	// The IDs without leading zeros could only be found by reading all streams, so they are assumed to have any length.
	for length := 1; length <= maxsize.StreamID; length++ {
		counts.Plain = append(counts.Plain, length)
	}

	space.digits.Merge(plan.Digits{counts})

	space.idsOf = func(entry *plan.Entry) (ids []string) {
		for _, command := range entry.Commands {
			if h.Plan.Targets[command.Type].Name == aggregate && plan.IsNumber(string(command.Stream)) {
				ids = append(ids, string(command.Stream))
			}
		}

		return ids
	}
	space.existing = func(ctx context.Context, ids []string) (exists map[string]bool, err error) {
		err = h.query(ctx, func() (err error) {
			exists, err = readstore.ExistingStreams(ctx, *h.Pool, tenant, aggregate, ids)
			return err
		})
		return exists, err
	}
	return space, err
}

// check compares each ID with the earlier ones of the plan, and with those that exist.
func (n *namespace) check(ctx context.Context, p *plan.Plan) error {
	var seen spill.Map[string]
	defer seen.Close()

	var batch []spelled
	for entry, err := range p.Entries() {
		if err != nil {
			return err
		}

		for _, id := range n.idsOf(entry) {
			batch = append(batch, spelled{entry, id})
		}

		if len(batch) >= lookupRows {
			if err := n.checkBatch(ctx, batch, &seen); err != nil {
				return err
			}

			batch = batch[:0]
		}
	}

	return n.checkBatch(ctx, batch, &seen)
}

// checkBatch adds the IDs to seen.
func (n *namespace) checkBatch(ctx context.Context, batch []spelled, seen *spill.Map[string]) error {
	var lookups []string
	for _, id := range batch {
		if others := n.digits.OtherSpellings(id.text); len(others) > 0 && !seen.Has(id.text) {
			lookups = append(append(lookups, id.text), others...)
		}
	}

	exists, err := n.existing(ctx, lookups)
	if err != nil {
		return err
	}

	for _, id := range batch {
		isKnown := exists[id.text] || seen.Has(id.text)
		seen.Set(id.text, spill.Value{})
		if isKnown {
			continue
		}

		for _, other := range n.digits.OtherSpellings(id.text) {
			if exists[other] || seen.Has(other) {
				return fmt.Errorf("%w: %s has the %s %q, but there is already %q. If a spreadsheet has removed "+
					"leading zeros, export the file again, and open it as text. If the two differ, add --zeros-differ",
					event.ErrInvalid, id.entry.Place(), n.noun, readable(id.text), readable(other))
			}
		}
	}

	return seen.Err()
}

// readable replaces the separator between the columns of a key.
func readable(key string) string { return strings.ReplaceAll(key, "\x00", ", ") }
