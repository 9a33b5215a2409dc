package topology

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// connectionHint names the settings that may have caused a connection error. It returns "" if it has no hint. permanent
// is true if retrying is pointless, because only other settings or other brokers can fix the error.
func connectionHint(err error) (hint string, permanent bool) {
	var verificationErr *tls.CertificateVerificationError
	var authorityErr x509.UnknownAuthorityError
	var hostnameErr x509.HostnameError
	var tlsHeaderErr tls.RecordHeaderError
	var firstReadErr *kgo.ErrFirstReadEOF
	var netErr *net.OpError
	switch {
	case errors.As(err, &verificationErr), errors.As(err, &authorityErr), errors.As(err, &hostnameErr):
		return "the brokers' certificate is not trusted: check kafka.tls.ca_file (CQRSFLOW_KAFKA_TLS_CA_FILE), and " +
			"that it has the names in kafka.brokers", true
	case errors.As(err, &tlsHeaderErr):
		return "the brokers do not use TLS on this port: check kafka.tls.enabled (CQRSFLOW_KAFKA_TLS_ENABLED)", true
	// Brokers respond to a rejected token with the reason in JSON (RFC 7628, section 3.2.2). The error is not
	// permanent, because the token may soon be renewed.
	case errors.Is(err, kerr.SaslAuthenticationFailed) && strings.Contains(err.Error(), `{"status":`):
		return "the brokers reject this token: check kafka.sasl.token_file (CQRSFLOW_KAFKA_SASL_TOKEN_FILE) or " +
			"kafka.sasl.token_url, and which issuer, audience and scopes they expect", false
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "the brokers reject this user: check kafka.sasl.username, kafka.sasl.password and " +
			"kafka.sasl.mechanism (CQRSFLOW_KAFKA_SASL_USERNAME, …)", true
	case errors.Is(err, kerr.UnsupportedSaslMechanism), errors.Is(err, kerr.IllegalSaslState):
		return "the brokers require another login mechanism: check kafka.sasl.mechanism " +
			"(CQRSFLOW_KAFKA_SASL_MECHANISM)", true
	// A TLS alert. Since TLS 1.3 it arrives after the handshake, with the first read.
	case errors.As(err, &netErr) && netErr.Op == "remote error":
		return "the brokers require another client certificate: check kafka.tls.cert_file and kafka.tls.key_file " +
			"(CQRSFLOW_KAFKA_TLS_CERT_FILE, …)", true
	// The client reads the beginning of a TLS alert as the length of a response. It has no error value for this case,
	// so the message is matched.
	case err != nil && strings.Contains(err.Error(), "tls alert record"):
		return "the brokers require TLS: check kafka.tls.enabled and kafka.tls.ca_file " +
			"(CQRSFLOW_KAFKA_TLS_ENABLED, …)", true
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed):
		return "`cqrsflow doctor` prints the ACLs that this user lacks", true
	case errors.Is(err, kerr.InvalidReplicationFactor):
		return "there are fewer brokers than replicas: check replication (CQRSFLOW_REPLICATION; topics.replication " +
			"of the chart)", true
	case errors.As(err, &firstReadErr):
		return "the brokers may require TLS or a login: check kafka.tls.enabled and kafka.sasl.mechanism " +
			"(CQRSFLOW_KAFKA_TLS_ENABLED, CQRSFLOW_KAFKA_SASL_MECHANISM)", false
	}

	return "", false
}
