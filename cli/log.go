package cli

import (
	"io"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// newLogger returns a logger that writes to w with the level and format of the settings. isTerminal reports whether the
// output ends up on a terminal, where the "auto" format means text.
func newLogger(settings *config.Settings, w io.Writer, isTerminal bool) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(settings.General.LogLevel)); err != nil {
		level = slog.LevelInfo
	}

	opts := &slog.HandlerOptions{Level: level}
	if format := settings.General.LogFormat; format == "text" || (format == "auto" && isTerminal) {
		return slog.New(slog.NewTextHandler(w, opts))
	}

	return slog.New(slog.NewJSONHandler(w, opts))
}

// displayLogger returns a logger that writes to a progress display, so that messages appear above the progress bars.
func displayLogger(settings *config.Settings, display *cmdline.Display, env *cmdline.Env) *slog.Logger {
	return newLogger(settings, env.Renaming(display), cmdline.IsTerminal(env.Stderr))
}
