package mail

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"fmt"
	"math/big"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// smtpServer implements as much of SMTP as a client needs, and records what it receives.
type smtpServer struct {
	addr   string
	config *tls.Config    // of the server
	roots  *x509.CertPool // trusts the server
	// extensions are the lines with which the server responds to EHLO, apart from STARTTLS.
	extensions []string
	// responses overrides the responses to commands, by their first word. With "", the server never responds.
	responses map[string]string
	// implicit makes the server start with TLS. noStartTLS keeps it from offering STARTTLS.
	implicit, noStartTLS bool
	silent               chan struct{} // closed when it does not respond

	mu    sync.Mutex
	mails []received
	plain []string // commands that came unencrypted
}

type received struct{ helo, from, to, login, data string }

func startSMTP(t *testing.T, change func(*smtpServer)) *smtpServer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "test"},
		NotAfter:     time.Now().Add(time.Hour),
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	roots := x509.NewCertPool()
	roots.AddCert(cert)
	s := &smtpServer{
		config:     &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}},
		roots:      roots,
		extensions: []string{"AUTH PLAIN"},
		silent:     make(chan struct{}),
	}
	if change != nil {
		change(s)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s.addr = l.Addr().String()
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}

			wg.Go(func() { s.serve(conn) })
		}
	})
	t.Cleanup(func() { _ = l.Close(); wg.Wait() })
	return s
}

func (s *smtpServer) serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	encrypted := s.implicit
	if s.implicit {
		conn = tls.Server(conn, s.config)
	}

	r := bufio.NewReader(conn)
	respond := func(line string) { _, _ = fmt.Fprint(conn, line+"\r\n") }
	respond("220 test ESMTP")
	var m received
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}

		line = strings.TrimRight(line, "\r\n")
		word, rest, _ := strings.Cut(line, " ")
		if !encrypted {
			s.mu.Lock()
			s.plain = append(s.plain, line)
			s.mu.Unlock()
		}

		if response, ok := s.responses[word]; ok {
			if response == "" {
				close(s.silent)
				_, _ = r.ReadString('\n') // until the client hangs up
				return
			}

			respond(response)
			continue
		}

		switch word {
		case "EHLO":
			respond("250-test")
			if !encrypted && !s.noStartTLS {
				respond("250-STARTTLS")
			}

			for _, extension := range s.extensions {
				respond("250-" + extension)
			}

			m.helo = rest
			respond("250 HELP")
		case "STARTTLS":
			respond("220 go ahead")
			conn = tls.Server(conn, s.config)
			r, encrypted = bufio.NewReader(conn), true
		case "AUTH":
			m.login = readLogin(rest, func(challenge string) string {
				respond("334 " + base64.StdEncoding.EncodeToString([]byte(challenge)))
				line, _ := r.ReadString('\n')
				return line
			})
			respond("235 welcome")
		case "MAIL":
			m.from = rest
			respond("250 ok")
		case "RCPT":
			m.to = rest
			respond("250 ok")
		case "DATA":
			respond("354 go ahead")
			var data strings.Builder
			for {
				line, err := r.ReadString('\n')
				if err != nil {
					return
				}
				if line == ".\r\n" {
					break
				}

				data.WriteString(strings.TrimPrefix(line, "."))
			}

			if response, ok := s.responses["."]; ok {
				respond(response)
				continue
			}

			m.data = data.String()
			s.mu.Lock()
			s.mails = append(s.mails, m)
			s.mu.Unlock()
			respond("250 taken")
		case "QUIT":
			respond("221 bye")
			return
		default:
			respond("500 what?")
		}
	}
}

// readLogin returns the mechanism and the decoded credentials of the command AUTH with the given arguments.
func readLogin(arguments string, ask func(challenge string) string) string {
	decode := func(text string) string {
		decoded, _ := base64.StdEncoding.DecodeString(text)
		return string(decoded)
	}
	mechanism, initialResponse, _ := strings.Cut(arguments, " ")
	switch mechanism {
	case "LOGIN":
		username := decode(ask("Username:"))
		return "LOGIN " + username + " " + decode(ask("Password:"))
	case "CRAM-MD5":
		return "CRAM-MD5 " + decode(ask("<1896.697170952@postoffice.reston.mci.net>")) // the example of RFC 2195
	}

	return mechanism + " " + decode(initialResponse)
}

func (s *smtpServer) seen() (mails []received, plain string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mails, strings.Join(s.plain, "\n")
}
