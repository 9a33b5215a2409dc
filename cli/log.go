package cli

import (
	"io"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// newLogger returns a logger that writes to w with the level and format of the settings. terminal is true if w is a
// terminal.
func newLogger(cfg *config.Settings, w io.Writer, terminal bool) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cfg.General.LogLevel)); err != nil {
		level = slog.LevelInfo
	}

	opts := &slog.HandlerOptions{Level: level}
	if format := cfg.General.LogFormat; format == "text" || format == "auto" && terminal {
		return slog.New(slog.NewTextHandler(w, opts))
	}

	return slog.New(slog.NewJSONHandler(w, opts))
}

// displayLogger returns a logger that writes to a display, so that messages do not collide with its bars.
func displayLogger(cfg *config.Settings, d *progress.Display, stderr io.Writer) *slog.Logger {
	return newLogger(cfg, d, progress.IsTerminal(stderr))
}
