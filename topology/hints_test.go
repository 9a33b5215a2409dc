package topology

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// A refused connection is reported with the settings to check. integration/secure shows that real brokers refuse in
// this way.
func TestAdvice(t *testing.T) {
	for name, c := range map[string]struct {
		err   error
		says  string
		final bool
	}{
		"an authority": {
			&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}},
			"kafka.tls.ca_file",
			true,
		},
		"a name": {x509.HostnameError{Certificate: &x509.Certificate{}, Host: "kafka"}, "kafka.brokers", true},
		"no TLS there": {
			tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"},
			"kafka.tls.enabled",
			true,
		},
		"TLS there": {
			errors.New("invalid large response size 1 > limit 0; the first three bytes received appear to be a tls " +
				"alert record for TLS v1.2"),
			"kafka.tls.enabled",
			true,
		},
		"an alert": {
			&net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")},
			"kafka.tls.cert_file",
			true,
		},
		"a password": {kerr.SaslAuthenticationFailed, "kafka.sasl.password", true},
		"a token": {
			fmt.Errorf(`%w: {"status":"invalid_token"}`, kerr.SaslAuthenticationFailed),
			"kafka.sasl.token_file",
			false,
		},
		"a mechanism": {kerr.UnsupportedSaslMechanism, "kafka.sasl.mechanism", true},
		"an end":      {&kgo.ErrFirstReadEOF{}, "kafka.tls.enabled", false},
		"nobody":      {&net.OpError{Op: "dial", Err: errors.New("connection refused")}, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			settings, final := connectionHint(fmt.Errorf("unable to dial: %w", c.err))
			if !strings.Contains(settings, c.says) || c.says == "" && settings != "" || final != c.final {
				t.Errorf("%q, %v", settings, final)
			}
		})
	}
}

// A refused token is worth waiting for, since the file may soon contain another one. The error names its setting.
func TestRefusedToken(t *testing.T) {
	top := New(start(t), single, []string{"order"})
	err := top.wrapError("reach Kafka", fmt.Errorf(`%w: {"status":"invalid_token"}`, kerr.SaslAuthenticationFailed))
	contains(t, err, event.ErrUnavailable, "Kafka rejects the request", "invalid_token", "kafka.sasl.token_file")
}
