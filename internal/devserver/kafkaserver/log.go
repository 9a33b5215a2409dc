package kafkaserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kfake"
)

// logger passes kfake's messages to slog. While the broker closes, it also collects errors, because kfake's Close
// returns none and only logs that saving has failed.
type logger struct {
	slog *slog.Logger
	mu   struct {
		sync.Mutex
		collecting bool
		errs       []error
	}
}

func newLogger(l *slog.Logger) *logger {
	l = cmp.Or(l, slog.Default())

	return &logger{slog: l.With("component", "embedded-kafka")}
}

// Logf implements kfake.Logger.
func (l *logger) Logf(level kfake.LogLevel, format string, args ...any) {
	msg := fmt.Sprintf(format, args...)
	if level == kfake.LogLevelError {
		l.mu.Lock()
		if l.mu.collecting {
			l.mu.errs = append(l.mu.errs, errors.New(msg))
		}
		l.mu.Unlock()
	}

	l.slog.Log(context.Background(), slogLevel(level, msg), msg)
}

// slogLevel returns the slog level for a message of kfake.
func slogLevel(level kfake.LogLevel, msg string) slog.Level {
	switch {
	case level == kfake.LogLevelError:
		return slog.LevelError
	// kfake warns about every EndTxn that takes over 5 ms, which is normal on a laptop.
	case level == kfake.LogLevelWarn && !strings.HasPrefix(msg, "txn: EndTxn slow"):
		return slog.LevelWarn
	default: // kfake's info messages are about single requests
		return slog.LevelDebug
	}
}

// collectErrors makes the logger keep all error messages from now on.
func (l *logger) collectErrors() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.collecting = true
}

// collected returns the errors that were logged since the call of collectErrors.
func (l *logger) collected() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.mu.errs...)
}
