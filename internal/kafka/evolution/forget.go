package evolution

import (
	"context"
	"slices"
)

// noVersion replaces the version of a release whose stored states have been deleted. No aggregate type can have it, so
// no program's states are compared with those of the release.
const noVersion = 0

// ForgetStates lets the next program change its states without a higher decider.Version, and delete handlers.
// The schemas of events and commands stay.
// The caller must have deleted all stored states, and no process may be running.
func (h History) ForgetStates(ctx context.Context) error {
	recorded, err := h.read(ctx)
	if err != nil {
		return err
	}

	changed := map[string]any{}
	for key := range recorded.handlerSets {
		changed[key] = nil
	}

	for key, r := range recorded.releases {
		if r.Version != noVersion {
			r.Version = noVersion
			r.States = nil
			changed[key] = r
		}
	}

	return h.write(ctx, changed)
}

// ForgetAggregates deletes all releases of aggregate types. The caller must have deleted their events and commands, and
// no process may be running.
func (h History) ForgetAggregates(ctx context.Context, types []string) error {
	recorded, err := h.read(ctx)
	if err != nil {
		return err
	}

	deleted := map[string]any{}
	for key, r := range recorded.releases {
		if slices.Contains(types, r.Aggregate) {
			deleted[key] = nil
		}
	}

	return h.write(ctx, deleted)
}
