package policy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	defaultReloadInterval = 5 * time.Second
	minReloadInterval     = 10 * time.Millisecond
)

// Config configures an Engine.
type Config struct {
	// Vocabulary contains the names that policies can refer to. Required.
	Vocabulary *Vocabulary
	// Dir is the folder with the *.cedar files. If Dir is empty, the Engine uses BuiltIn. If BuiltIn is also nil, the
	// Engine uses Defaults.
	Dir     string
	BuiltIn []Source
	// Anonymous lists the roles of anonymous principals. The default is no roles.
	Anonymous []string
	// ReloadInterval is how often the files are checked for changes. The minimum is 10 ms, and the default is 5 s.
	ReloadInterval time.Duration
	// Reloaded is called after the files have changed. Its argument reports whether the new policies are in use.
	// Optional.
	Reloaded func(used bool)
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Engine authorizes requests with the current policies of a folder. Create it with New, and call Run to watch the files
// for changes. An Engine is safe for concurrent use, and its decisions never block.
type Engine struct {
	cfg Config
	set atomic.Pointer[Set]
	// lastRead contains the files that were read last, even if they were not valid.
	lastRead []Source
}

// New reads the policies and returns an Engine that uses them. It fails if a policy is not valid. Errors wrap
// event.ErrConfig and name the file and the line.
func New(cfg Config) (*Engine, error) {
	cfg.ReloadInterval = cmp.Or(cfg.ReloadInterval, defaultReloadInterval)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())

	if cfg.Vocabulary == nil || cfg.ReloadInterval < minReloadInterval {
		return nil, fmt.Errorf("%w: policies: Vocabulary is required, and ReloadInterval must be at least %v",
			event.ErrConfig, minReloadInterval)
	}

	e := &Engine{cfg: cfg}
	sources, err := e.read()
	if err != nil {
		return nil, err
	}

	e.lastRead = sources
	if err := e.activate(sources); err != nil {
		return nil, err
	}

	return e, nil
}

// read returns the policy files from the configured folder or, without a folder, the built-in policies.
func (e *Engine) read() ([]Source, error) {
	switch {
	case e.cfg.Dir == "" && e.cfg.BuiltIn != nil:
		return e.cfg.BuiltIn, nil
	case e.cfg.Dir == "":
		return Defaults(), nil
	}

	return ReadDir(e.cfg.Dir)
}

// activate parses the sources and makes them the current policies. After an error, the policies are unchanged.
func (e *Engine) activate(sources []Source) error {
	set, err := Parse(e.cfg.Vocabulary, sources)
	if err != nil {
		return err
	}

	set, err = set.WithAnonymous(e.cfg.Anonymous)
	if err != nil {
		return err
	}

	set.checksum = checksumOf(sources, e.cfg.Anonymous)
	e.set.Store(set)
	return nil
}

// checksumOf implements Engine.Checksum. It omits the names of the files, because processes can have the same files in
// different folders.
func checksumOf(sources []Source, anonymousRoles []string) string {
	const checksumBytes = 8
	hash := sha256.New()
	for _, source := range sources {
		fmt.Fprintf(hash, "%q", source.Text)
	}

	fmt.Fprintf(hash, "%q", slices.Sorted(slices.Values(anonymousRoles)))
	return hex.EncodeToString(hash.Sum(nil)[:checksumBytes])
}

// Checksum identifies the current policies and the roles of anonymous principals, as 16 hexadecimal digits.
func (e *Engine) Checksum() string { return e.set.Load().checksum }

// Run watches the files until ctx ends, and then returns nil. If changed policies are not valid, Run logs the errors,
// and the previous policies stay in use.
func (e *Engine) Run(ctx context.Context) error {
	if e.cfg.Dir == "" {
		<-ctx.Done()
		return nil
	}

	lastReadFailed := false
	for backoff.Sleep(ctx, e.cfg.ReloadInterval) == nil {
		sources, err := e.read()
		if err != nil { // report only the first of consecutive read errors
			if !lastReadFailed {
				e.reportReload(err)
			}

			lastReadFailed = true
			continue
		}

		if !lastReadFailed && slices.EqualFunc(sources, e.lastRead, sameSource) {
			continue
		}

		lastReadFailed = false
		e.lastRead = sources
		e.reportReload(e.activate(sources))
	}

	return nil
}

func sameSource(a, b Source) bool {
	return a.Name == b.Name && bytes.Equal(a.Text, b.Text)
}

// reportReload logs the result of a reload and calls Config.Reloaded.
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

// Command authorizes a command. If the policies cannot be evaluated, it denies the command and logs the reason.
func (e *Engine) Command(r *Request) Decision {
	decision := e.set.Load().Command(r)
	if decision.Err != nil {
		e.cfg.Logger.Error("a command is denied because policies could not be evaluated",
			"command", r.Command, "stream", string(r.Stream), "error", decision.Err)
	}

	return decision
}

// Possible is Set.Possible with the current policies.
func (e *Engine) Possible(p principal.Principal, command string) Decision {
	return e.set.Load().Possible(p, command)
}

// DeniedBy is Set.DeniedBy with the current policies.
func (e *Engine) DeniedBy(p principal.Principal, query string) string {
	return e.set.Load().DeniedBy(p, query)
}

// Scope is Set.Scope with the current policies.
func (e *Engine) Scope(p principal.Principal, query string) Scope {
	return e.set.Load().Scope(p, query)
}

// PublicScope is Set.PublicScope with the current policies.
func (e *Engine) PublicScope(p principal.Principal, query string) Scope {
	return e.set.Load().PublicScope(p, query)
}

// PermitsAnonymous is Set.PermitsAnonymous with the current policies.
func (e *Engine) PermitsAnonymous() bool { return e.set.Load().PermitsAnonymous() }

// PermitsAnything reports whether the current policies let p run any query, or send any command in some state.
func (e *Engine) PermitsAnything(p principal.Principal) bool { return e.set.Load().permitsAnything(p) }
