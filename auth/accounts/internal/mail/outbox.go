package mail

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/mail"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Outbox writes each mail to a separate file, for development. The files are named <time>-<random>.eml, and mail
// programs can open them. Only their owner can read them (mode 0600). A file gets its final name only when it is
// complete.
type Outbox struct {
	dir  string
	from mail.Address
	now  func() time.Time
}

// NewOutbox creates the folder (mode 0700) if it does not exist. The from argument is the sender's address, with or
// without a name. Errors wrap event.ErrConfig.
func NewOutbox(dir, from string) (*Outbox, error) {
	sender, err := parseSender(from)
	if err != nil {
		return nil, err
	}

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("%w: the folder for mails: %w", event.ErrConfig, err)
	}

	return &Outbox{dir: dir, from: sender, now: time.Now}, nil
}

// Send writes the mail to a new file.
func (o *Outbox) Send(ctx context.Context, m Message) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	now := o.now()
	msg, err := m.compose(o.from, now)
	if err != nil {
		return fmt.Errorf("write a mail: %w", err)
	}

	tmp, err := os.CreateTemp(o.dir, ".mail-*") // mode 0600
	if err != nil {
		return fmt.Errorf("write a mail: %w: %w", event.ErrUnavailable, err)
	}

	name := now.UTC().Format("20060102T150405.000000000Z") + "-" + rand.Text()[:6] + ".eml"
	if err := writeAndRename(tmp, msg, filepath.Join(o.dir, name)); err != nil {
		_ = os.Remove(tmp.Name())
		return fmt.Errorf("write a mail: %w: %w", event.ErrUnavailable, err)
	}

	return nil
}

// writeAndRename writes content to tmp, closes tmp, and renames the file to path.
func writeAndRename(tmp *os.File, content io.WriterTo, path string) error {
	_, writeErr := content.WriteTo(tmp)
	closeErr := tmp.Close()
	if err := errors.Join(writeErr, closeErr); err != nil {
		return err
	}

	return os.Rename(tmp.Name(), path)
}
