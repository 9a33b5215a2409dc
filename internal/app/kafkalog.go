package app

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// kafkaLog passes the messages of Kafka clients to a slog.Logger. The clients' warnings are about connections that the
// clients retry. They are logged at the level debug, because the components report lasting problems themselves. The
// clients' errors are logged as warnings, but each message at most once per warningInterval.
type kafkaLog struct {
	log *slog.Logger

	mu sync.Mutex
	// lastWarning is the time at which each message was last logged as a warning.
	lastWarning map[string]time.Time
}

const warningInterval = 10 * time.Second

// groupLoopError is the message for an error that the client also returns from a poll, where it is handled.
const groupLoopError = "group manage loop errored"

// Level implements kgo.Logger.
func (l *kafkaLog) Level() kgo.LogLevel {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		return kgo.LogLevelInfo
	}

	return kgo.LogLevelError
}

// Log implements kgo.Logger.
func (l *kafkaLog) Log(kafkaLevel kgo.LogLevel, msg string, keyvals ...any) {
	level := slog.LevelDebug
	if kafkaLevel == kgo.LogLevelError && msg != groupLoopError && l.allowWarning(msg) {
		level = slog.LevelWarn
	}

	l.log.Log(context.Background(), level, "kafka: "+msg, keyvals...)
}

// allowWarning reports whether msg may be logged as a warning now. If so, it records the time.
func (l *kafkaLog) allowWarning(msg string) bool {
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
