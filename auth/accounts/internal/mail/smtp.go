package mail

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"time"

	gomail "github.com/wneessen/go-mail"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Encryption is how the connection to the SMTP server is protected.
type Encryption string

// The kinds of encryption. StartTLS is the default, and rejects servers that do not support it.
const (
	StartTLS Encryption = "starttls"
	// ImplicitTLS starts with the TLS handshake (port 465).
	ImplicitTLS Encryption = "tls"
	// Plain is only permitted for a server on this host.
	Plain Encryption = "none"
)

// SMTPConfig configures the mail server.
type SMTPConfig struct {
	// Addr is host:port, such as mail.example.org:587. Required.
	Addr string
	// From is the sender, with or without a name. Required.
	From string
	// Username and Password authenticate the client. Without a Username, it does not log in.
	Username string
	Password secret.Text
	// Encryption defaults to StartTLS.
	Encryption Encryption
	// Timeout limits the time to send a mail (default 30 seconds). The context may end earlier.
	Timeout time.Duration
	// TLS is the base of the TLS configuration; nil means the defaults.
	TLS *tls.Config
}

// SMTP sends mails to a server, over one connection per mail. It is safe for concurrent use.
type SMTP struct {
	cfg  SMTPConfig
	host string
	from mail.Address
	now  func() time.Time
}

const defaultSMTPTimeout = 30 * time.Second

// NewSMTP checks the configuration. It does not connect yet. Errors wrap event.ErrConfig.
func NewSMTP(cfg SMTPConfig) (*SMTP, error) {
	host, _, err := net.SplitHostPort(cfg.Addr)
	if err != nil || host == "" {
		return nil, fmt.Errorf("%w: the SMTP server is %q; it must be host:port, such as mail.example.org:587",
			event.ErrConfig, cfg.Addr)
	}

	from, err := mail.ParseAddress(cfg.From)
	if err != nil {
		return nil, fmt.Errorf("%w: the sender of mails must be an address such as Shop <shop@example.org>",
			event.ErrConfig)
	}

	cfg.Encryption = cmp.Or(cfg.Encryption, StartTLS)
	cfg.Timeout = cmp.Or(cfg.Timeout, defaultSMTPTimeout)

	switch {
	case cfg.Timeout < 0:
		return nil, fmt.Errorf("%w: the timeout of a mail is %v; it must be positive", event.ErrConfig, cfg.Timeout)
	case cfg.Encryption == Plain && host != "localhost" && !isLoopback(host):
		return nil, fmt.Errorf(
			"%w: mails contain links that grant access to accounts; without encryption they are only sent to "+
				"this host, not to %s", event.ErrConfig, host)
	case cfg.Encryption != Plain && cfg.Encryption != StartTLS && cfg.Encryption != ImplicitTLS:
		return nil, fmt.Errorf("%w: the encryption of SMTP is %q; it must be starttls, tls or none",
			event.ErrConfig, cfg.Encryption)
	}

	return &SMTP{cfg: cfg, host: host, from: *from, now: time.Now}, nil
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// Send sends the mail to the server. If the server rejects it permanently (5xx for the recipient or the text), the
// error wraps event.ErrInvalid. Otherwise, it wraps event.ErrUnavailable or the context's error.
func (s *SMTP) Send(ctx context.Context, m Message) error {
	msg, err := m.compose(s.from, s.now())
	if err != nil {
		return fmt.Errorf("send a mail: %w", err)
	}

	limited, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	err = s.send(limited, msg)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("send a mail: %w", ctx.Err())
	case isPermanentRejection(err):
		return fmt.Errorf("send a mail by %s: %w: %w", s.cfg.Addr, event.ErrInvalid, err)
	}

	return fmt.Errorf("send a mail: %w: SMTP server %s: %w", event.ErrUnavailable, s.cfg.Addr, err)
}

// send connects to the server and delivers one mail.
func (s *SMTP) send(ctx context.Context, msg *gomail.Msg) error {
	config := cmp.Or(s.cfg.TLS, &tls.Config{}).Clone()
	config.MinVersion = max(config.MinVersion, tls.VersionTLS12)
	config.ServerName = s.host
	options := []gomail.Option{
		gomail.WithTimeout(s.cfg.Timeout),
		gomail.WithTLSConfig(config),
		gomail.WithHELO("localhost"),
		gomail.WithoutNoop(),
		gomail.WithoutRset(),
		gomail.WithDialContextFunc(func(dialing context.Context, network, _ string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(dialing, network, s.cfg.Addr)
			if err != nil {
				return nil, err
			}

			// The library observes the context only while it connects, so close the connection when ctx ends.
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			if s.cfg.Encryption == ImplicitTLS {
				return tls.Client(conn, config), nil
			}

			return conn, nil
		}),
	}
	if s.cfg.Encryption != StartTLS {
		options = append(options, gomail.WithTLSPolicy(gomail.NoTLS))
	}

	if s.cfg.Username != "" {
		options = append(options, gomail.WithSMTPAuth(gomail.SMTPAuthPlain), gomail.WithUsername(s.cfg.Username),
			gomail.WithPassword(s.cfg.Password.Reveal()))
	}

	client, err := gomail.NewClient(s.host, options...)
	if err != nil {
		return err
	}

	err = client.DialAndSendWithContext(ctx, msg)
	if msg.IsDelivered() { // An error after the delivery does not matter.
		return nil
	}

	return err
}

// isPermanentRejection reports whether the server has rejected the recipient or the text permanently.
func isPermanentRejection(err error) bool {
	sendErr, ok := errors.AsType[*gomail.SendError](err)
	const firstPermanentCode = 500 // SMTP reply codes 5xx are permanent failures.
	return ok && sendErr.Reason != gomail.ErrSMTPMailFrom && sendErr.ErrorCode() >= firstPermanentCode
}
