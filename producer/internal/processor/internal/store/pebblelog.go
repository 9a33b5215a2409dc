package store

import (
	"context"
	"fmt"
	"log/slog"
)

// pebbleLog logs Pebble's information at debug level. Pebble's errors also reach the caller as errors.
type pebbleLog struct{ log *slog.Logger }

func (l pebbleLog) Infof(format string, args ...any) { l.print(slog.LevelDebug, format, args) }

// Errorf omits errors about a full disk, which Pool.OnDiskFull reports once for all stores.
func (l pebbleLog) Errorf(format string, args ...any) {
	for _, arg := range args {
		if err, isError := arg.(error); isError && IsDiskFull(err) {
			return
		}
	}

	l.print(slog.LevelError, format, args)
}

// Fatalf is called if Pebble cannot continue. Nothing is lost if the process ends, because the log has everything.
func (l pebbleLog) Fatalf(format string, args ...any) {
	l.print(slog.LevelError, format, args)
	panic("local store: " + fmt.Sprintf(format, args...))
}

func (l pebbleLog) print(level slog.Level, format string, args []any) {
	if l.log.Enabled(context.Background(), level) {
		l.log.Log(context.Background(), level, "local store: "+fmt.Sprintf(format, args...))
	}
}
