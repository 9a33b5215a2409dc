package engine

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The group with an inbound's progress has no offsets before the topic exists, and after the topic was recreated.
// A second group therefore shows that the inbound has started, so that a lost database is never mistaken for
// a first start. Its only offset belongs to Config.MarkerTopic.

// markInterval is how often the marker is written again, because Kafka deletes old offsets.
const markInterval = time.Hour

func (e *Engine) markerName() string { return e.cfg.Prefix + groupInfix + e.cfg.Name + ".started" }

// MarkStarted records in Kafka that the inbound has started.
func (e *Engine) MarkStarted(ctx context.Context) error {
	if e.cfg.MarkerTopic == "" {
		return nil
	}

	marker := group{name: e.markerName()}
	marker.offsets.Add(kadm.Offset{Topic: e.cfg.MarkerTopic, LeaderEpoch: -1})
	return marker.write(ctx, e.cfg.Client)
}

// hasStarted reports whether Kafka has the marker.
func (e *Engine) hasStarted(ctx context.Context) (bool, error) {
	marker, err := readGroup(ctx, e.cfg.Client, e.markerName())
	return len(marker.offsets) > 0, err
}

// keepMarker calls MarkStarted, unless the session has done so recently or the inbound has not started yet.
func (s *session) keepMarker(ctx context.Context) error {
	if time.Since(s.markedAt) < markInterval {
		return nil
	}

	state, err := s.cfg.Store.State(ctx)
	if err != nil {
		return err
	}

	isMarked, err := s.hasStarted(ctx)
	if err != nil || (!isMarked && state.IsEmpty()) {
		return err
	}

	if err := s.MarkStarted(ctx); err != nil {
		return err
	}

	s.markedAt = time.Now()
	return nil
}
