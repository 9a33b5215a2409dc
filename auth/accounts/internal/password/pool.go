package password

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// ErrOverloaded means that the pool is full. Nothing was computed; try again after a second.
var ErrOverloaded = fmt.Errorf("%w: too many passwords are being checked", event.ErrUnavailable)

// Config limits the cost of hashing.
type Config struct {
	// Params are the parameters of new hashes. The zero value selects [Default].
	Params Params
	// Concurrent is the maximum number of hashes that are computed in parallel (default 2). Each takes a core and
	// Params.Memory.
	Concurrent int
	// Queue is how many callers may wait in each lane (default 16 per parallel hash). Beyond that, Enter fails with
	// ErrOverloaded.
	Queue int
}

// Pool hashes and verifies a limited number of passwords in parallel. Whatever the load, it needs memory for Concurrent
// times Params.Memory, and about as much again that the garbage collector has not yet reclaimed. An imported
// hash can take up to 128 MiB instead. A Pool starts no goroutines, and is safe for concurrent use.
type Pool struct {
	params Params
	derive deriveFunc
	// dummy is the hash that Dummy returns.
	dummy string
	// running limits the hashes that are being computed. queue limits the callers that hold a slot. There are twice as
	// many slots as parallel hashes, because half of these callers may be waiting for the database.
	running chan struct{}
	queue   queue
}

const (
	// defaultConcurrent is the default of Config.Concurrent.
	defaultConcurrent = 2
	// defaultWaitersPerHash times Config.Concurrent is the default of Config.Queue.
	defaultWaitersPerHash = 16
	// slotsPerHash times Config.Concurrent is the number of callers that can hold a slot.
	slotsPerHash = 2
)

// NewPool returns a pool. Its error wraps event.ErrConfig.
func NewPool(cfg Config) (*Pool, error) {
	if cfg.Params == (Params{}) {
		cfg.Params = Default
	}

	if err := cfg.Params.Check(); err != nil {
		return nil, err
	}
	cfg.Concurrent = cmp.Or(cfg.Concurrent, defaultConcurrent)
	cfg.Queue = cmp.Or(cfg.Queue, defaultWaitersPerHash*cfg.Concurrent)

	if cfg.Concurrent < 0 || cfg.Queue < 0 {
		return nil, fmt.Errorf(
			"%w: the pool for passwords hashes %d in parallel, with %d waiting; both must be positive",
			event.ErrConfig, cfg.Concurrent, cfg.Queue)
	}

	dummy := parsedHash{params: cfg.Params, salt: make([]byte, saltLen), key: make([]byte, keyLen)}
	_, _ = rand.Read(dummy.salt)
	_, _ = rand.Read(dummy.key) // no known password has this hash
	return &Pool{
		params:  cfg.Params,
		derive:  argon2id,
		dummy:   dummy.String(),
		running: make(chan struct{}, cfg.Concurrent),
		queue:   queue{free: slotsPerHash * cfg.Concurrent, maxWaiting: cfg.Queue},
	}, nil
}

// Enter waits for a slot, which callers must hold while they call Hash or Verify. Take the slot before writing anything
// for a login, so that unauthenticated clients cannot cause more writes than hashes. Call leave after hashing. Further
// calls of leave do nothing. The source argument identifies the caller's network location. All sources get equal shares
// of a lane's waiting list. The error wraps ErrOverloaded or the context's error.
func (p *Pool) Enter(ctx context.Context, lane Lane, source string) (leave func(), err error) {
	if err := p.queue.enter(ctx, lane, source); err != nil {
		return nil, fmt.Errorf("wait for a slot to hash a password: %w", err)
	}

	return sync.OnceFunc(p.queue.leave), nil
}

// Hash hashes a password with a new salt, and returns the hash as a PHC string ("$argon2id$..."). It waits for its turn
// until ctx ends; once started, it is not interrupted. Errors wrap the context's error. Hash does not check the
// password's strength.
func (p *Pool) Hash(ctx context.Context, password secret.Text) (string, error) {
	var h parsedHash
	err := p.runLimited(ctx, func() { h = newHash(password.Reveal(), p.params, p.derive) })
	if err != nil {
		return "", fmt.Errorf("hash a password: %w", err)
	}

	return h.String(), nil
}

// Verify reports whether phc is the hash of the password. The hash is a result of Hash or of Import. Errors are like
// those of Hash, or wrap event.ErrUndecodable if phc is malformed.
func (p *Pool) Verify(ctx context.Context, password secret.Text, phc string) (bool, error) {
	matches, err := p.matcherOf(phc)
	if err != nil {
		return false, err
	}

	ok := false
	if err := p.runLimited(ctx, func() { ok = matches(password.Reveal()) }); err != nil {
		return false, fmt.Errorf("verify a password: %w", err)
	}

	return ok, nil
}

// matcherOf parses a stored hash. Its error wraps event.ErrUndecodable.
func (p *Pool) matcherOf(stored string) (matcher, error) {
	if hash, isImported := strings.CutPrefix(stored, importedPrefix); isImported {
		matches, err := parseImported(hash)
		if err != nil {
			return nil, fmt.Errorf("%w: the imported password hash %w", event.ErrUndecodable, err)
		}

		return matches, nil
	}

	hash, err := parse(stored)
	if err != nil {
		return nil, err
	}

	return func(password string) bool { return hash.matches(password, p.derive) }, nil
}

// NeedsRehash reports whether a stored hash should be replaced now that its password is known.
func (p *Pool) NeedsRehash(phc string) bool { return NeedsRehash(phc, p.params) }

// Dummy returns a PHC string that no password matches, and that costs as much to verify as any other. Verify passwords
// of unknown users against it, so that the response takes as long as for a known user.
func (p *Pool) Dummy() string { return p.dummy }

// runLimited calls compute as soon as fewer than Config.Concurrent hashes are being computed.
func (p *Pool) runLimited(ctx context.Context, compute func()) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	select {
	case p.running <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-p.running }()
	compute()
	return nil
}
