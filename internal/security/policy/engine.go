package policy

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Config configures an Engine.
type Config struct {
	// Vocabulary has what the policies can refer to. Required.
	Vocabulary *Vocabulary
	// Dir is the folder with the files *.cedar. If it is empty, the policies are BuiltIn or, if that is nil, Defaults.
	Dir     string
	BuiltIn []Source
	// Anonymous are the roles of principals who have not signed. The default is none.
	Anonymous []string
	// ReloadInterval is the interval at which the files are checked, at least 10 ms. The default is 5 s.
	ReloadInterval time.Duration
	// Reloaded is called after the files have changed, and is told whether the new policies are used. Optional.
	Reloaded func(used bool)
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Engine decides by the current policies of a folder. Create it with New; Run watches the files for changes. It is safe
// for concurrent use, and never blocks.
type Engine struct {
	cfg Config
	set atomic.Pointer[Set]
	// lastRead has the policies that were last read, whether they are used or not.
	lastRead []Source
}

// New returns an Engine with the policies that it reads. It fails if one is not valid. Errors wrap event.ErrConfig, and
// name the file and the line.
func New(cfg Config) (*Engine, error) {
	if cfg.ReloadInterval == 0 {
		cfg.ReloadInterval = 5 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if cfg.Vocabulary == nil || cfg.ReloadInterval < 10*time.Millisecond {
		return nil, fmt.Errorf("%w: policies: Vocabulary is required, and Every must be at least 10ms", event.ErrConfig)
	}

	e := &Engine{cfg: cfg}
	var err error
	if e.lastRead, err = e.read(); err != nil {
		return nil, err
	}

	if err := e.activate(e.lastRead); err != nil {
		return nil, err
	}

	return e, nil
}

func (e *Engine) read() ([]Source, error) {
	switch {
	case e.cfg.Dir == "" && e.cfg.BuiltIn != nil:
		return e.cfg.BuiltIn, nil
	case e.cfg.Dir == "":
		return Defaults(), nil
	}

	return ReadDir(e.cfg.Dir)
}

func (e *Engine) activate(sources []Source) error {
	s, err := Parse(e.cfg.Vocabulary, sources)
	if err == nil {
		s, err = s.WithAnonymous(e.cfg.Anonymous)
	}
	if err != nil {
		return err
	}

	e.set.Store(s)
	return nil
}

// Run watches the files until ctx ends, and then returns nil. If changed policies are not valid, the previous ones stay
// in use, and the log has the mistakes.
func (e *Engine) Run(ctx context.Context) error {
	if e.cfg.Dir == "" {
		<-ctx.Done()
		return nil
	}

	failing := false
	for backoff.Sleep(ctx, e.cfg.ReloadInterval) == nil {
		sources, err := e.read()
		if err != nil { // logged once, however long it lasts
			if !failing {
				e.reportReload(err)
			}

			failing = true
			continue
		}

		if !failing && slices.EqualFunc(sources, e.lastRead, func(a, b Source) bool {
			return a.Name == b.Name && bytes.Equal(a.Text, b.Text)
		}) {
			continue
		}

		failing, e.lastRead = false, sources
		e.reportReload(e.activate(sources))
	}

	return nil
}

// reportReload reports whether a change is used.
func (e *Engine) reportReload(err error) {
	if err != nil {
		e.cfg.Logger.Error("the policies have changed and cannot be used; the previous ones stay in use",
			"dir", e.cfg.Dir, "error", err)
	} else {
		e.cfg.Logger.Info("the policies have changed", "dir", e.cfg.Dir, "policies", e.set.Load().Len())
	}

	if e.cfg.Reloaded != nil {
		e.cfg.Reloaded(err == nil)
	}
}

// Command decides about a command. If policies cannot be evaluated, it denies the command and logs why.
func (e *Engine) Command(r *Request) Decision {
	d := e.set.Load().Command(r)
	if d.Err != nil {
		e.cfg.Logger.Error("a command is denied because policies could not be evaluated",
			"command", r.Command, "stream", string(r.Stream), "error", d.Err)
	}

	return d
}

// Possible is Set.Possible with the current policies.
func (e *Engine) Possible(p principal.Principal, command string) Decision {
	return e.set.Load().Possible(p, command)
}

// DeniedBy is Set.Refusal with the current policies.
func (e *Engine) DeniedBy(p principal.Principal, query string, own bool) string {
	return e.set.Load().DeniedBy(p, query, own)
}

// Scope is Set.Scope with the current policies.
func (e *Engine) Scope(p principal.Principal, query string) Scope {
	return e.set.Load().Scope(p, query)
}

// PermitsAnonymous is Set.PermitsAnonymous with the current policies.
func (e *Engine) PermitsAnonymous() bool { return e.set.Load().PermitsAnonymous() }
