package app

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// kafkaLog logs the messages of Kafka clients. Their warnings are about connections that they retry, and are logged at
// the level debug, because the parts themselves report problems that last. An error that is repeated with every retry
// is logged at most every 10 s.
type kafkaLog struct {
	log *slog.Logger
	mu  sync.Mutex
	// said is the time when each message was last logged.
	said map[string]time.Time
}

const sayAgain = 10 * time.Second

func (l *kafkaLog) Level() kgo.LogLevel {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		return kgo.LogLevelInfo
	}

	return kgo.LogLevelError
}

func (l *kafkaLog) Log(level kgo.LogLevel, msg string, keyvals ...any) {
	to := slog.LevelDebug
	if level == kgo.LogLevelError && msg != "group manage loop errored" && l.news(msg) { // poll returns that error, too
		to = slog.LevelWarn
	}

	l.log.Log(context.Background(), to, "kafka: "+msg, keyvals...)
}

// news reports whether the message has not been logged recently.
func (l *kafkaLog) news(msg string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.said[msg]) < sayAgain {
		return false
	}
	if l.said == nil {
		l.said = map[string]time.Time{}
	}

	l.said[msg] = now
	return true
}
