package mail

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/mail"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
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

	name := now.UTC().Format("20060102T150405.000000000Z") + "-" + rand.Text()[:6] + ".eml"
	err = safefile.Replace(filepath.Join(o.dir, name), ".mail-*", func(file *os.File) error {
		_, err := msg.WriteTo(file)
		return err
	})
	if err != nil {
		return fmt.Errorf("write a mail: %w: %w", event.ErrUnavailable, err)
	}

	return nil
}
