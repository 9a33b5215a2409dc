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

// A connection error is reported with the settings to check. integration/secure shows that real brokers fail in these
// ways.
func TestConnectionHints(t *testing.T) {
	for name, c := range map[string]struct {
		err   error
		hint  string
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
			if !strings.Contains(settings, c.hint) || c.hint == "" && settings != "" || final != c.final {
				t.Errorf("got %q, %v, want %q, %v", settings, final, c.hint, c.final)
			}
		})
	}
}

// A rejected token is a temporary error, because the token file may soon contain a new one. The error names the
// setting.
func TestRejectedToken(t *testing.T) {
	top := New(startCluster(t), singleBroker, []string{"order"})
	err := top.wrapError("reach Kafka", fmt.Errorf(`%w: {"status":"invalid_token"}`, kerr.SaslAuthenticationFailed))
	checkError(t, err, event.ErrUnavailable, "Kafka rejects the request", "invalid_token", "kafka.sasl.token_file")
}
