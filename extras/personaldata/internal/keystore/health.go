package keystore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// The values of the label "reason".
const (
	reasonPostgres    = "postgres"
	reasonMissing     = "missing"
	reasonWrappingKey = "wrapping_key"
)

// writeFailureLifetime is how long a failed write makes the store unready if no other write follows. The command
// processor repeats a failed write sooner, unless its partition has moved to another process.
const writeFailureLifetime = 30 * time.Second

// Health describes the failures of a Store to operators. It is safe for concurrent use.
type Health struct {
	// Errors is the metric of all failures.
	Errors *prometheus.CounterVec
	// failedWrite is nil if the last write has succeeded.
	failedWrite atomic.Pointer[failure]
}

type failure struct {
	err error
	at  time.Time
}

func newHealth() *Health {
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cqrsflow_personal_data_key_errors_total",
		Help: "Failed attempts to read or store the keys of personal data, " +
			"by reason: postgres, missing or wrapping_key.",
	}, []string{"reason"})

	// A series must exist before its first error, or that error would not be an increase.
	for _, reason := range []string{reasonPostgres, reasonMissing, reasonWrappingKey} {
		counter.WithLabelValues(reason)
	}

	return &Health{Errors: counter}
}

// Health returns the store's health.
func (s *Store) Health() *Health { return s.health }

// Ready reports whether new keys can be stored, and otherwise the reason. It does no I/O.
func (h *Health) Ready() (bool, string) {
	failed := h.failedWrite.Load()
	if failed == nil || time.Since(failed.at) > writeFailureLifetime {
		return true, ""
	}

	return false, "commands with personal data wait, because their keys cannot be stored: " + failed.err.Error()
}

// recordWrite records the result of an attempt to store keys.
func (h *Health) recordWrite(ctx context.Context, err error) {
	if err == nil {
		h.failedWrite.Store(nil)
		return
	}

	h.failedWrite.Store(&failure{err: err, at: time.Now()})
	h.countServerError(ctx)
}

// countServerError counts a failed statement, unless its caller has canceled it.
func (h *Health) countServerError(ctx context.Context) {
	if !errors.Is(ctx.Err(), context.Canceled) {
		h.Errors.WithLabelValues(reasonPostgres).Inc()
	}
}

// countKeyError counts an error of keyring.check, unless it is nil.
func (h *Health) countKeyError(err error) {
	switch {
	case errors.Is(err, errMissing):
		h.Errors.WithLabelValues(reasonMissing).Inc()
	case err != nil:
		h.Errors.WithLabelValues(reasonWrappingKey).Inc()
	}
}
