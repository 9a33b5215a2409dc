package token

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// Folder reads keys from PEM files, whose names determine their use:
//
//	2026-05.pem       verifies; the key with the greatest name signs
//	2026-08.next.pem  verifies, and is in the JWKS document, but does not sign yet
//
// A private key is in PKCS#8 format ("PRIVATE KEY"), as written by openssl genpkey -algorithm ed25519. A "PUBLIC KEY"
// only verifies. To replace a key, add the new key as .next.pem. When all verifiers have fetched it, rename it to .pem.
// When the old key's tokens have expired, remove the old key. Hidden files and files with other names are ignored. A
// Folder is safe for concurrent use.
type Folder struct {
	dir     string
	log     *slog.Logger
	current atomic.Pointer[KeySet]
}

const (
	keySuffix  = ".pem"
	nextSuffix = ".next"
	// reloadInterval is how often the folder is read.
	reloadInterval = 10 * time.Second
)

// OpenFolder reads the keys. Errors wrap event.ErrConfig and name the file. A nil logger means slog.Default.
func OpenFolder(dir string, log *slog.Logger) (*Folder, error) {
	log = cmp.Or(log, slog.Default())

	f := &Folder{dir: dir, log: log}
	if err := f.Reload(); err != nil {
		return nil, err
	}

	return f, nil
}

// Keys returns the keys that were read last.
func (f *Folder) Keys() *KeySet { return f.current.Load() }

// Reload reads the files again. On an error, the previous keys remain in use.
func (f *Folder) Reload() error {
	set, err := readFolder(f.dir)
	if err != nil {
		return fmt.Errorf("signing keys: %w", err)
	}

	previous := f.current.Swap(set)
	if previous == nil || !previous.equal(set) {
		f.log.Info("signing keys", "folder", f.dir, "signs", set.signer, "verify", set.IDs())
	}

	return nil
}

// Run reloads the keys every ten seconds until ctx ends. An error that repeats is logged only once.
func (f *Folder) Run(ctx context.Context) error {
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	f.run(ctx, tick.C)
	return nil
}

// run reloads the keys on each tick until ctx ends.
func (f *Folder) run(ctx context.Context, tick <-chan time.Time) {
	lastError := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}

		err := f.Reload()
		if err == nil {
			lastError = ""
			continue
		}

		if err.Error() != lastError {
			f.log.Error("cannot reload the signing keys; the previous ones remain in use", "error", err)
		}

		lastError = err.Error()
	}
}

// readFolder reads all keys in dir, and selects the key that signs.
func readFolder(dir string) (*KeySet, error) {
	entries, err := os.ReadDir(dir) // sorted by name
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	set := &KeySet{public: map[string]ed25519.PublicKey{}}
	for _, entry := range entries {
		name, ok := strings.CutSuffix(entry.Name(), keySuffix)
		if !ok || strings.HasPrefix(name, ".") {
			continue
		}

		id, isNext := strings.CutSuffix(name, nextSuffix)
		path := filepath.Join(dir, entry.Name())
		private, public, err := readKey(path)
		if err != nil {
			return nil, err
		}

		if id == "" || event.CheckStreamID(id) != nil {
			return nil, fmt.Errorf("%w: %s: the name before .pem is the key's ID; it must be 1 to %d of the "+
				"characters A-Z a-z 0-9 . _ : -", event.ErrConfig, path, maxsize.StreamID)
		}

		if _, duplicate := set.public[id]; duplicate {
			return nil, fmt.Errorf("%w: %s: both %s.pem and %s.next.pem exist; remove one",
				event.ErrConfig, dir, id, id)
		}

		set.public[id] = public
		if private != nil && !isNext && id > set.signer {
			set.signer = id
			set.private = secret.Of(private)
		}
	}

	if set.signer == "" {
		return nil, fmt.Errorf(
			"%w: %s has no private key that may sign; create one with: openssl genpkey -algorithm ed25519 -out %s",
			event.ErrConfig, dir, filepath.Join(dir, time.Now().UTC().Format("2006-01")+keySuffix))
	}

	return set, nil
}

// readKey reads a PEM file. The private result is nil if the file contains only a public key.
func readKey(path string) (private ed25519.PrivateKey, public ed25519.PublicKey, err error) {
	fail := func(format string, args ...any) (ed25519.PrivateKey, ed25519.PublicKey, error) {
		return nil, nil, fmt.Errorf("%w: %s: %w", event.ErrConfig, path, fmt.Errorf(format, args...))
	}
	info, err := os.Stat(path)
	if err != nil {
		return fail("%w", err)
	}

	text, err := textfile.ReadFile(path, bounded.MaxConfigFile)
	if err != nil {
		return fail("%w", err)
	}

	block, rest := pem.Decode(text)
	switch {
	case block == nil:
		return fail("it is not PEM")
	case len(bytes.TrimSpace(rest)) > 0:
		return fail("it contains more than one key; put each key in a separate file")
	}

	var key any
	switch block.Type {
	case "PRIVATE KEY":
		const accessForOthers = 0o007
		if info.Mode().Perm()&accessForOthers != 0 {
			return fail("everybody can read it (mode %04o); chmod it to 0600, or 0440 for a mounted secret",
				info.Mode().Perm())
		}

		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	case "PUBLIC KEY":
		key, err = x509.ParsePKIXPublicKey(block.Bytes)
	default:
		return fail("it is a %q; it must be a PRIVATE KEY (PKCS#8) or a PUBLIC KEY", block.Type)
	}

	if err != nil {
		return fail("it cannot be read as a key") // an error of x509 could quote the key
	}

	switch k := key.(type) {
	case ed25519.PrivateKey:
		return k, k.Public().(ed25519.PublicKey), nil
	case ed25519.PublicKey:
		return nil, k, nil
	}

	return fail("it is not an Ed25519 key; create one with: openssl genpkey -algorithm ed25519")
}

// EnsureKey creates the folder with mode 0700. If the folder contains no key file, EnsureKey also creates a key with
// the given ID and mode 0600.
func EnsureKey(dir, id string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("folder of signing keys: %w", err)
	}

	existing, err := fs.Glob(os.DirFS(dir), "*"+keySuffix)
	if err != nil || len(existing) > 0 {
		return err
	}

	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return fmt.Errorf("create a signing key: %w", err)
	}

	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return fmt.Errorf("create a signing key: %w", err)
	}

	tmp, err := os.CreateTemp(dir, ".key-*") // mode 0600
	if err != nil {
		return fmt.Errorf("create a signing key: %w", err)
	}
	defer func() { _ = os.Remove(tmp.Name()) }()

	err = pem.Encode(tmp, &pem.Block{Type: "PRIVATE KEY", Bytes: der})
	if err = errors.Join(err, tmp.Sync(), tmp.Close()); err != nil {
		return fmt.Errorf("write a signing key: %w", err)
	}

	// Unlike a rename, a link does not replace a key that another process has just created.
	if err := os.Link(tmp.Name(), filepath.Join(dir, id+keySuffix)); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("write a signing key: %w", err)
	}

	return nil
}
