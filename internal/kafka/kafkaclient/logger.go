package kafkaclient

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// logger passes the messages of Kafka clients to a slog.Logger, at a lower level.
//
// A client's warnings are about connections that it retries. They are logged at the debug level, because the components
// that use the client report lasting problems themselves. A client's errors are logged as warnings, but each message at
// most once per warningInterval.
type logger struct {
	log *slog.Logger

	mu sync.Mutex
	// lastWarning is the time at which each message was last logged as a warning.
	lastWarning map[string]time.Time
}

// WithLogger returns the option with which a client writes to log.
func WithLogger(log *slog.Logger) kgo.Opt { return kgo.WithLogger(&logger{log: log}) }

// warningInterval is the shortest time between two warnings with the same message.
const warningInterval = 10 * time.Second

// isReturnedByPoll reports whether the client logs an error that it also returns from a poll. Such an error needs no
// warning, because the caller of the poll handles it.
func isReturnedByPoll(msg string) bool {
	return msg == "group manage loop errored" || strings.HasPrefix(msg, "batch decompresses larger than")
}

// Level implements kgo.Logger.
func (l *logger) Level() kgo.LogLevel {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		return kgo.LogLevelInfo
	}

	return kgo.LogLevelError
}

// Log implements kgo.Logger.
func (l *logger) Log(kafkaLevel kgo.LogLevel, msg string, keyvals ...any) {
	level := slog.LevelDebug
	if kafkaLevel == kgo.LogLevelError && !isReturnedByPoll(msg) && l.allowWarning(msg) {
		level = slog.LevelWarn
	}

	l.log.Log(context.Background(), level, "kafka: "+msg, keyvals...)
}

// allowWarning reports whether msg may be logged as a warning now. If so, it records the time.
func (l *logger) allowWarning(msg string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	if now.Sub(l.lastWarning[msg]) < warningInterval {
		return false
	}

	if l.lastWarning == nil {
		l.lastWarning = map[string]time.Time{}
	}

	l.lastWarning[msg] = now
	return true
}
