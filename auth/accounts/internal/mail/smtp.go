package mail

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/textproto"
	"regexp"
	"strings"
	"time"
	"unicode"

	gomail "github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Encryption is how the connection to the SMTP server is protected.
type Encryption string

// The kinds of encryption. StartTLS rejects servers that do not support it.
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
	// Encryption defaults to ImplicitTLS for port 465 (RFC 8314), and to StartTLS for other ports.
	Encryption Encryption
	// HELO is the name with which the client greets the server. The default is the domain of From, because servers
	// reject "localhost" and unqualified host names, such as those of containers.
	HELO string
	// Timeout limits the time to send a mail (default 30 seconds). The context may end earlier.
	Timeout time.Duration
	// RootCAs are the CA certificates to trust. Nil means those of the system.
	RootCAs *x509.CertPool
}

// SMTP sends mails to a server, over one connection per mail. It is safe for concurrent use.
type SMTP struct {
	cfg  SMTPConfig
	host string
	from mail.Address
	now  func() time.Time
}

const (
	defaultSMTPTimeout = 30 * time.Second
	implicitTLSPort    = "465"
)

// heloPattern matches a host name or an address literal, such as [192.0.2.1].
var heloPattern = regexp.MustCompile(`^([\w.-]+|\[[\w.:]+\])$`)

// errNoGreeting means that the server has accepted the connection, but has sent nothing.
var errNoGreeting = errors.New("the server has sent no greeting")

// NewSMTP checks the configuration. It does not connect yet. Errors wrap event.ErrConfig.
func NewSMTP(cfg SMTPConfig) (*SMTP, error) {
	host, port, err := net.SplitHostPort(cfg.Addr)
	if err != nil || host == "" {
		return nil, fmt.Errorf("%w: the SMTP server is %q; it must be host:port, such as mail.example.org:587",
			event.ErrConfig, cfg.Addr)
	}

	from, err := parseSender(cfg.From)
	if err != nil {
		return nil, err
	}

	if cfg.Encryption == "" && port == implicitTLSPort {
		cfg.Encryption = ImplicitTLS
	}

	cfg.Encryption = cmp.Or(cfg.Encryption, StartTLS)
	cfg.HELO = cmp.Or(cfg.HELO, domainOf(from))
	cfg.Timeout = cmp.Or(cfg.Timeout, defaultSMTPTimeout)

	switch {
	case cfg.Timeout < 0:
		return nil, fmt.Errorf("%w: the timeout of a mail is %v; it must be positive", event.ErrConfig, cfg.Timeout)
	case !heloPattern.MatchString(cfg.HELO):
		return nil, fmt.Errorf("%w: identity.smtp.helo is %q; it must be a host name such as shop.example",
			event.ErrConfig, cfg.HELO)
	case cfg.Username == "" && cfg.Password.Reveal() != "":
		return nil, fmt.Errorf("%w: the SMTP password needs identity.smtp.username", event.ErrConfig)
	case cfg.Encryption == Plain && host != "localhost" && !isLoopback(host):
		return nil, fmt.Errorf(
			"%w: mails contain links that grant access to accounts; without encryption they are only sent to "+
				"this host, not to %s", event.ErrConfig, host)
	case cfg.Encryption != Plain && cfg.Encryption != StartTLS && cfg.Encryption != ImplicitTLS:
		return nil, fmt.Errorf("%w: the encryption of SMTP is %q; it must be starttls, tls or none",
			event.ErrConfig, cfg.Encryption)
	}

	return &SMTP{cfg: cfg, host: host, from: from, now: time.Now}, nil
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// Send implements Mailer. Its error can also be the context's error, and never contains the recipient's address.
func (s *SMTP) Send(ctx context.Context, m Message) error {
	msg, err := m.compose(s.from, s.now())
	if err != nil {
		return fmt.Errorf("send a mail: %w", err)
	}

	err = s.withSession(ctx, func(client *gomail.Client, session *smtp.Client) error {
		if err := requestUTF8IfNeeded(session, s.from.Address+m.To); err != nil {
			return err
		}

		return client.SendWithSMTPClient(session, msg)
	})
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return fmt.Errorf("send a mail: %w", ctx.Err())
	case errors.Is(err, errNoUTF8):
		return fmt.Errorf("send a mail: %w: %w", event.ErrInvalid, err)
	}

	return fmt.Errorf("send a mail: %w: SMTP server %s: %s%s",
		categoryOf(err), s.cfg.Addr, hideAddress(err.Error(), m.To), adviceFor(err))
}

// Check connects, authenticates, and begins a mail from the sender to the sender, without sending it. The last step is
// necessary because many servers report the rejection of a client only when it names a recipient. Errors wrap
// event.ErrConfig or event.ErrUnavailable.
func (s *SMTP) Check(ctx context.Context) error {
	err := s.withSession(ctx, func(_ *gomail.Client, session *smtp.Client) error {
		if err := requestUTF8IfNeeded(session, s.from.Address); err != nil {
			return err
		}

		sender := (&mail.Address{Address: s.from.Address}).String()
		if err := session.Mail(sender); err != nil {
			return fmt.Errorf("MAIL FROM: %w", err)
		}

		err := session.Rcpt(sender)
		reply, isReply := errors.AsType[*textproto.Error](err)
		isPermanent := isReply && reply.Code >= firstPermanentCode
		if err == nil || isPermanent && errors.Is(categoryOfRecipient(reply.Code, reply.Msg), event.ErrInvalid) {
			return nil // A sender such as noreply@ need not have a mailbox.
		}

		return fmt.Errorf("RCPT TO: %w", err)
	})
	if err != nil {
		return fmt.Errorf("%w: SMTP server %s: %w%s", categoryOf(err), s.cfg.Addr, err, adviceFor(err))
	}

	return nil
}

var errNoUTF8 = errors.New("an address is not ASCII, and the SMTP server does not support that (SMTPUTF8)")

// requestUTF8IfNeeded requests the extension SMTPUTF8 (RFC 6531) only for addresses that need it, because a server
// must not relay such a mail to a server without the extension.
func requestUTF8IfNeeded(session *smtp.Client, addresses string) error {
	needed := strings.ContainsFunc(addresses, func(r rune) bool { return r > unicode.MaxASCII })
	if supported, _ := session.Extension("SMTPUTF8"); needed && !supported {
		return errNoUTF8
	}

	session.SkipSMTPUTF8(!needed)
	return nil
}

// withSession connects to the server, authenticates, calls use, and disconnects.
func (s *SMTP) withSession(ctx context.Context, use func(*gomail.Client, *smtp.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	dialed, err := new(net.Dialer).DialContext(ctx, "tcp", s.cfg.Addr)
	if err != nil {
		return err
	}

	// The library observes the context only while it connects, so close the connection when ctx ends.
	context.AfterFunc(ctx, func() { _ = dialed.Close() })
	conn := &greetedConn{Conn: dialed}
	client, err := s.newClient(conn)
	if err != nil {
		return err
	}

	session, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil && ctx.Err() != nil {
		err = ctx.Err() // The library reports only that the connection was closed.
	}

	switch {
	case err != nil && !conn.greeted && s.cfg.Encryption != ImplicitTLS:
		return fmt.Errorf("%w: %w", errNoGreeting, err)
	case err != nil:
		return err
	}

	err = use(client, session)
	_ = session.Quit() // An error after the delivery does not matter.
	return err
}

// newClient returns a client that uses the connection.
func (s *SMTP) newClient(conn net.Conn) (*gomail.Client, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: s.host, RootCAs: s.cfg.RootCAs}
	if s.cfg.Encryption == ImplicitTLS {
		conn = tls.Client(conn, config)
	}

	options := []gomail.Option{
		gomail.WithTimeout(s.cfg.Timeout),
		gomail.WithTLSConfig(config),
		gomail.WithHELO(s.cfg.HELO),
		gomail.WithoutNoop(),
		gomail.WithoutRset(),
		gomail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }),
	}
	if s.cfg.Encryption != StartTLS {
		options = append(options, gomail.WithTLSPolicy(gomail.NoTLS))
	}

	if s.cfg.Username != "" {
		// PLAIN and LOGIN come first, because servers often offer other mechanisms that they cannot verify. NewSMTP
		// has ensured that the connection is encrypted or local. If the server offers neither, the library chooses
		// among SCRAM, NTLM and CRAM-MD5.
		options = append(options,
			gomail.WithOpportunisticSMTPAuth(gomail.SMTPAuthPlainNoEnc, gomail.SMTPAuthLoginNoEnc),
			gomail.WithUsername(s.cfg.Username),
			gomail.WithPassword(s.cfg.Password.Reveal()))
	}

	return gomail.NewClient(s.host, options...)
}

// greetedConn records whether the server has sent anything.
type greetedConn struct {
	net.Conn
	greeted bool
}

func (c *greetedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.greeted = c.greeted || n > 0
	return n, err
}
