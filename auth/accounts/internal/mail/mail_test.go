package mail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const sender = "Käthes Shop <shop@example.org>"

var hello = Message{
	To:      "ada@example.org",
	Subject: "Grüße",
	Text:    secret.Of("Zeile\n.\n..zwei é\n" + strings.Repeat("lang ", 50) + "\nhttps://shop.example/x#token=a=b\n"),
}

func client(t *testing.T, s *smtpServer, change func(*SMTPConfig)) *SMTP {
	t.Helper()
	cfg := SMTPConfig{Addr: s.addr, From: sender, Username: "shop", Password: secret.Of("hunter2"), RootCAs: s.roots}
	if change != nil {
		change(&cfg)
	}

	c, err := NewSMTP(cfg)
	if err != nil {
		t.Fatal(err)
	}

	return c
}

// checkMail parses a mail as its recipient's program does, and compares it with what was sent.
func checkMail(t *testing.T, raw string, want Message) {
	t.Helper()
	for line := range strings.SplitSeq(raw, "\r\n") {
		if len(line) > 998 || strings.ContainsFunc(line, func(r rune) bool { return r > 126 || r == '\n' }) {
			t.Errorf("a line that servers may reject: %q", line)
		}
	}

	m, err := mail.ReadMessage(strings.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}

	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if err != nil || subject != want.Subject {
		t.Errorf("subject %q, %v", subject, err)
	}

	from, err := m.Header.AddressList("From")
	if err != nil || len(from) != 1 || from[0].Address != "shop@example.org" || from[0].Name != "Käthes Shop" {
		t.Errorf("from %v, %v", from, err)
	}

	to, err := m.Header.AddressList("To")
	if err != nil || len(to) != 1 || to[0].Address != want.To {
		t.Errorf("to %v, %v", to, err)
	}

	if _, err := m.Header.Date(); err != nil ||
		!regexp.MustCompile(`^<[\w-]{26}@example\.org>$`).MatchString(m.Header.Get("Message-Id")) ||
		m.Header.Get("Auto-Submitted") != "auto-generated" {
		t.Errorf("headers %v, %v", m.Header, err)
	}

	text, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	if err != nil || strings.ReplaceAll(string(text), "\r\n", "\n") != want.Text.Reveal() {
		t.Errorf("text %q, %v", text, err)
	}
}

// A mail is delivered with each kind of encryption, and neither the login nor the mail is sent unencrypted.
func TestSMTP(t *testing.T) {
	for _, encryption := range []Encryption{"", StartTLS, ImplicitTLS} {
		s := startSMTP(t, func(s *smtpServer) { s.implicit = encryption == ImplicitTLS })
		c := client(t, s, func(cfg *SMTPConfig) { cfg.Encryption = encryption })
		if err := c.Send(t.Context(), hello); err != nil {
			t.Fatalf("Send with the encryption %q: %v", encryption, err)
		}

		mails, plain := s.seen()
		if len(mails) != 1 {
			t.Fatalf("%d mails", len(mails))
		}

		m := mails[0]
		if !strings.HasPrefix(m.from, "FROM:<shop@example.org>") || m.to != "TO:<ada@example.org>" ||
			m.login != "PLAIN \x00shop\x00hunter2" {
			t.Errorf("got the mail %+v, want the configured sender, recipient and login", m)
		}

		checkMail(t, m.data, hello)
		if strings.Contains(plain, "AUTH") || strings.Contains(plain, "MAIL") {
			t.Errorf("unencrypted: %s", plain)
		}
	}
}

func TestSMTPWithoutEncryptionIsForThisHost(t *testing.T) {
	s := startSMTP(t, func(s *smtpServer) { s.noStartTLS = true })
	c := client(t, s, func(cfg *SMTPConfig) { *cfg = SMTPConfig{Addr: s.addr, From: sender, Encryption: Plain} })
	if err := c.Send(t.Context(), hello); err != nil {
		t.Fatal(err)
	}

	// If the server does not offer STARTTLS, perhaps because an attacker removed the offer, nothing is sent.
	err := client(t, s, nil).Send(t.Context(), hello)
	if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "STARTTLS") {
		t.Error(err)
	}

	mails, plain := s.seen()
	if len(mails) != 1 || strings.Contains(plain, "AUTH") {
		t.Errorf("%d mails; unencrypted: %s", len(mails), plain)
	}
}

func TestSMTPUntrustedCertificate(t *testing.T) {
	s := startSMTP(t, nil)
	err := client(t, s, func(cfg *SMTPConfig) { cfg.RootCAs = nil }).Send(t.Context(), hello)
	if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "identity.smtp.ca_file") {
		t.Error(err)
	}

	if mails, plain := s.seen(); len(mails) != 0 || strings.Contains(plain, "AUTH") {
		t.Errorf("%d mails; %s", len(mails), plain)
	}
}

// Only temporary failures are retried, and only a rejected recipient is not the operator's problem. Check reports the
// latter as a success, because the sender need not have a mailbox. No error contains secrets or the recipient.
func TestSMTPRejections(t *testing.T) {
	for _, tc := range []struct {
		command, response string
		want              error
	}{
		{"AUTH", "454 later", event.ErrUnavailable},
		{"AUTH", "535 no", event.ErrConfig},
		{"MAIL", "451 later", event.ErrUnavailable},
		{"MAIL", "553 not your address", event.ErrConfig},
		{"RCPT", "450 later", event.ErrUnavailable},
		{"RCPT", "550 nobody", event.ErrInvalid},
		{"RCPT", "550 5.1.1 <Ada@example.org>: user unknown", event.ErrInvalid},
		{"RCPT", "552 5.2.2 mailbox full", event.ErrInvalid},
		{"RCPT", "530 authentication required", event.ErrConfig},
		{"RCPT", "554 5.7.1 <ada@example.org>: Relay access denied", event.ErrConfig},
		{"RCPT", "504 5.5.2 <shop>: Helo command rejected", event.ErrConfig},
		{"DATA", "451 later", event.ErrUnavailable},
		{".", "554 spam", event.ErrConfig},
	} {
		t.Run(tc.command+" "+tc.response, func(t *testing.T) {
			s := startSMTP(t, func(s *smtpServer) { s.responses = map[string]string{tc.command: tc.response} })
			err := client(t, s, nil).Send(t.Context(), hello)
			require.ErrorIs(t, err, tc.want)
			assert.ErrorContains(t, err, tc.response[:3])
			assert.NotRegexp(t, `(?i)hunter2|token|ada@`, err.Error())

			err = client(t, s, nil).Check(t.Context())
			if errors.Is(tc.want, event.ErrInvalid) || tc.command == "DATA" || tc.command == "." {
				assert.NoError(t, err)
			} else {
				assert.ErrorIs(t, err, tc.want)
			}
		})
	}

	s := startSMTP(t, func(s *smtpServer) { s.responses = map[string]string{"QUIT": "500 what?"} })
	assert.NoError(t, client(t, s, nil).Send(t.Context(), hello), "an accepted mail")
}

func TestSMTPCheckSendsNoMail(t *testing.T) {
	s := startSMTP(t, nil)
	require.NoError(t, client(t, s, nil).Check(t.Context()))
	mails, _ := s.seen()
	assert.Empty(t, mails)
}

func TestSMTPUsesAMechanismThatTheServerOffers(t *testing.T) {
	for offered, want := range map[string]string{
		"LOGIN":                   "LOGIN tim tanstaaftanstaaf",
		"LOGIN XOAUTH2":           "LOGIN tim tanstaaftanstaaf",
		"GSSAPI NTLM LOGIN":       "LOGIN tim tanstaaftanstaaf",
		"CRAM-MD5":                "CRAM-MD5 tim b913a602c7eda7a495b4e6e7334d3890",
		"CRAM-MD5 LOGIN PLAIN":    "PLAIN \x00tim\x00tanstaaftanstaaf",
		"PLAIN-CLIENTTOKEN LOGIN": "LOGIN tim tanstaaftanstaaf",
	} {
		for _, encryption := range []Encryption{StartTLS, ImplicitTLS, Plain} {
			s := startSMTP(t, func(s *smtpServer) {
				s.extensions = []string{"AUTH " + offered}
				s.implicit = encryption == ImplicitTLS
			})
			c := client(t, s, func(cfg *SMTPConfig) {
				cfg.Encryption = encryption
				cfg.Username = "tim"
				cfg.Password = secret.Of("tanstaaftanstaaf")
			})
			require.NoError(t, c.Send(t.Context(), hello), "%s with %s", offered, encryption)
			mails, _ := s.seen()
			assert.Equal(t, want, mails[0].login, "%s with %s", offered, encryption)
		}
	}

	s := startSMTP(t, func(s *smtpServer) { s.extensions = []string{"AUTH GSSAPI"} })
	assert.ErrorIs(t, client(t, s, nil).Send(t.Context(), hello), event.ErrConfig)
}

// The greeting and the Message-ID have the sender's domain in ASCII, and never the name of the host.
func TestSMTPNamesTheDomainOfTheSender(t *testing.T) {
	for helo, want := range map[string]string{"": "xn--kthe-loa.example", "out.example": "out.example"} {
		s := startSMTP(t, nil)
		c := client(t, s, func(cfg *SMTPConfig) {
			cfg.From = "shop@käthe.example"
			cfg.HELO = helo
		})
		require.NoError(t, c.Send(t.Context(), hello))
		mails, _ := s.seen()
		assert.Equal(t, want, mails[0].helo)
		assert.Regexp(t, `Message-ID: <\w+@xn--kthe-loa.example>`, mails[0].data)
	}
}

func TestSMTPUTF8IsRequestedOnlyIfNeeded(t *testing.T) {
	international := hello
	international.To = "jürgen@example.org"
	s := startSMTP(t, func(s *smtpServer) { s.extensions = append(s.extensions, "SMTPUTF8") })
	require.NoError(t, client(t, s, nil).Send(t.Context(), hello))
	require.NoError(t, client(t, s, nil).Send(t.Context(), international))
	mails, _ := s.seen()
	assert.Equal(t, "FROM:<shop@example.org>", mails[0].from)
	assert.Equal(t, "FROM:<shop@example.org> SMTPUTF8", mails[1].from)

	assert.ErrorIs(t, client(t, startSMTP(t, nil), nil).Send(t.Context(), international), event.ErrInvalid)
}

func TestSMTPExplainsTheWrongEncryption(t *testing.T) {
	c := client(t, startSMTP(t, nil), func(cfg *SMTPConfig) { cfg.Encryption = ImplicitTLS })
	assert.ErrorContains(t, c.Check(t.Context()), "set identity.smtp.encryption to starttls")

	// A server that waits for the TLS handshake sends nothing. This one also disconnects, to save the timeout.
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			_ = conn.Close()
		}
	}()
	c = client(t, &smtpServer{addr: listener.Addr().String()}, nil)
	assert.ErrorContains(t, c.Check(t.Context()), "set identity.smtp.encryption to tls")

	c = client(t, &smtpServer{addr: "mail.example.org:465"}, nil)
	assert.Equal(t, ImplicitTLS, c.cfg.Encryption, "the default for port 465")
}

func TestLongSubjectsInOtherScripts(t *testing.T) {
	long := hello
	long.Subject = strings.Repeat("住所の確認", maxSubject/5)
	s := startSMTP(t, nil)
	require.NoError(t, client(t, s, nil).Send(t.Context(), long))
	mails, _ := s.seen()
	checkMail(t, mails[0].data, long)
}

func TestSMTPUnresponsiveServer(t *testing.T) {
	silent := func(s *smtpServer) { s.responses = map[string]string{"RCPT": ""} }
	s := startSMTP(t, silent)
	if err := client(t, s, func(cfg *SMTPConfig) {
		cfg.Timeout = 300 * time.Millisecond
	}).Send(t.Context(), hello); !errors.Is(err, event.ErrUnavailable) {
		t.Error(err)
	}

	s = startSMTP(t, silent)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- client(t, s, nil).Send(ctx, hello) }()
	<-s.silent
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) || wire.SafeToRetry(err) {
		t.Error(err)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s.addr = l.Addr().String()
	_ = l.Close()
	if err := client(t, s, nil).Send(t.Context(), hello); !errors.Is(err, event.ErrUnavailable) {
		t.Error(err)
	}
}

func TestSMTPConfiguration(t *testing.T) {
	for _, cfg := range []SMTPConfig{
		{From: sender},
		{Addr: "mail.example.org", From: sender},
		{Addr: "mail.example.org:587"},
		{Addr: "mail.example.org:587", From: "nobody"},
		{Addr: "mail.example.org:587", From: "a@b\r\nBcc: c@d"},
		{Addr: "mail.example.org:587", From: sender, Encryption: "ssl"},
		{Addr: "mail.example.org:587", From: sender, Encryption: Plain},
		{Addr: "mail.example.org:587", From: sender, Timeout: -1},
		{Addr: "mail.example.org:587", From: sender, HELO: "a\r\nRSET"},
		{Addr: "mail.example.org:587", From: sender, Password: secret.Of("without a user name")},
	} {
		if _, err := NewSMTP(cfg); !errors.Is(err, event.ErrConfig) {
			t.Errorf("%+v: got %v, want ErrConfig", cfg, err)
		}
	}

	c, err := NewSMTP(SMTPConfig{
		Addr:       "localhost:25",
		From:       sender,
		Encryption: Plain,
		Username:   "shop",
		Password:   secret.Of("hunter2"),
	})
	if err != nil {
		t.Fatal(err)
	}

	if s := fmt.Sprintf("%v %+v %#v %v %+v", c, c, c, hello, hello); strings.Contains(s, "hunter2") ||
		strings.Contains(s, "token") {
		t.Errorf("a secret is shown: %s", s)
	}
}

// The outbox writes each mail to a separate private file, even if mails are sent at the same time.
func TestOutbox(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mail")
	o, err := NewOutbox(dir, sender)
	if err != nil {
		t.Fatal(err)
	}

	at := time.Now()
	o.now = func() time.Time { return at } // all at the same time
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			if err := o.Send(t.Context(), hello); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 10 {
		t.Fatalf("%d files, %v", len(entries), err)
	}

	for _, e := range entries {
		info, err := e.Info()
		if err != nil || info.Mode().Perm() != 0o600 || !strings.HasSuffix(e.Name(), ".eml") ||
			strings.HasPrefix(e.Name(), ".") {
			t.Errorf("%s, mode %v, %v", e.Name(), info.Mode(), err)
		}

		raw, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}

		checkMail(t, string(raw), hello)
	}

	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the folder's mode is %v, %v", info.Mode(), err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := o.Send(ctx, hello); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}

	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}

	if err := o.Send(t.Context(), hello); !errors.Is(err, event.ErrUnavailable) {
		t.Error(err)
	}

	if _, err := NewOutbox(dir, "nobody"); !errors.Is(err, event.ErrConfig) {
		t.Error(err)
	}
}

// The contents of a mail cannot add headers or recipients.
func TestInvalidMessagesAreRejected(t *testing.T) {
	o, err := NewOutbox(t.TempDir(), sender)
	if err != nil {
		t.Fatal(err)
	}

	for _, m := range []Message{
		{To: "ada", Subject: "x"},
		{Subject: "x"},
		{To: "ada@example.org"},
		{To: "ada@example.org, bob@example.org", Subject: "x"},
		{To: "Ada <ada@example.org>", Subject: "x"},
		{To: "ada@example.org\r\nBcc: bob@example.org", Subject: "x"},
		{To: "ada@example.org", Subject: "x\r\nBcc: bob@example.org"},
		{To: "ada@example.org", Subject: "x\ny"},
		{To: "ada@example.org", Subject: strings.Repeat("x", maxSubject+1)},
		{To: "ada@example.org", Subject: "\xff"},
		{To: "ada@example.org", Subject: "x", Text: secret.Of("\xff")},
		{To: "ada@example.org", Subject: "x", Text: secret.Of(strings.Repeat("x", maxText+1))},
		{To: "\"a b\"@example.org", Subject: "x"},
	} {
		if err := o.Send(t.Context(), m); !errors.Is(err, event.ErrInvalid) {
			t.Errorf("%+v: got %v, want ErrInvalid", m, err)
		}
	}
}
