package httpserver

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// Certificate is a TLS certificate whose files may be replaced while it is in use. Run watches the files. A Certificate
// is safe for concurrent use.
type Certificate struct {
	certFile, keyFile string
	interval          time.Duration
	log               *slog.Logger
	current           atomic.Pointer[tls.Certificate]
	certPEM, keyPEM   []byte // the file contents that current was parsed from
}

// defaultCheckInterval is the default time between two checks of the files.
const defaultCheckInterval = 10 * time.Second

// OpenCertificate reads a certificate chain and its key, both as PEM. Run checks the files at the given interval, which
// defaults to 10 s. Errors wrap event.ErrConfig.
func OpenCertificate(certFile, keyFile string, interval time.Duration, log *slog.Logger) (*Certificate, error) {
	interval = cmp.Or(interval, defaultCheckInterval)

	c := &Certificate{certFile: certFile, keyFile: keyFile, interval: interval, log: log}
	if _, err := c.read(); err != nil {
		return nil, fmt.Errorf("%w: TLS certificate: %w", event.ErrConfig, err)
	}

	return c, nil
}

// Get returns the current certificate. Use it as Config.Certificate.
func (c *Certificate) Get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return c.current.Load(), nil
}

// Run reads the files again whenever they have changed, until the context ends. If the files cannot be used, for
// example because only one file has been replaced so far, the previous certificate stays in use.
func (c *Certificate) Run(ctx context.Context) error {
	for backoff.Sleep(ctx, c.interval) == nil {
		changed, err := c.read()
		switch {
		case err != nil:
			c.log.Warn("the TLS certificate has changed and cannot be used; the last one stays", "error", err)
		case changed:
			c.log.Info("the TLS certificate has been read again")
		}
	}

	return nil
}

// read loads the certificate if the files have changed. It compares their contents, because a file that is replaced
// quickly can have the same modification time and size as the old file.
func (c *Certificate) read() (changed bool, err error) {
	certPEM, err := textfile.ReadFile(c.certFile, bounded.MaxConfigFile)
	if err != nil {
		return false, err
	}

	keyPEM, err := textfile.ReadFile(c.keyFile, bounded.MaxConfigFile)
	if err != nil {
		return false, err
	}
	if bytes.Equal(certPEM, c.certPEM) && bytes.Equal(keyPEM, c.keyPEM) {
		return false, nil
	}

	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return false, err
	}

	c.current.Store(&cert)
	c.certPEM, c.keyPEM = certPEM, keyPEM
	return true, nil
}
