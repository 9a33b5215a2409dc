package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Options returns the options that all Kafka clients of the process share: the brokers' addresses, TLS and the login.
// It reads the TLS files. Errors wrap event.ErrConfig and name the setting.
func (k *Kafka) Options() ([]kgo.Opt, error) {
	opts := []kgo.Opt{
		kgo.SeedBrokers(k.Brokers...), kgo.ClientID("cqrsflow"),
		// Pushing client metrics (KIP-714) delays closing a client by 2 s if the broker is gone; cqrsflow serves its
		// metrics on /metrics instead.
		kgo.DisableClientMetrics(),
	}
	// A proxy in front of a dead broker closes connections at once. By default, the client takes that for a missing
	// login and gives up. With several brokers, it should try another one.
	if len(k.Brokers) > 1 {
		opts = append(opts, kgo.AlwaysRetryEOF())
	}

	if k.UsesTLS() {
		tlsConfig, err := k.tls()
		if err != nil {
			return nil, err
		}

		opts = append(opts, kgo.DialTLSConfig(tlsConfig))
	}

	if mechanism := k.sasl(); mechanism != nil {
		opts = append(opts, kgo.SASL(mechanism))
	}

	return append(opts, k.CustomOptions...), nil
}

// NewClient returns a client with the Options, and with further ones. The caller must close it.
func (k *Kafka) NewClient(more ...kgo.Opt) (*kgo.Client, error) {
	options, err := k.Options()
	if err != nil {
		return nil, err
	}

	return kafkaclient.New(append(options, more...)...)
}

// setCustomOptions stores the application's client options, and the brokers that these options name. It rejects options
// that would change how cqrsflow's clients consume or produce.
func (k *Kafka) setCustomOptions(custom []kgo.Opt) error {
	if len(custom) == 0 {
		return nil
	}

	for _, o := range custom {
		switch o.(type) {
		case kgo.ProducerOpt, kgo.ConsumerOpt, kgo.GroupOpt:
			return errors.New("it has an option for producing, consuming or groups; pass only those for " +
				"connections, such as kgo.DialTLSConfig, kgo.SASL and kgo.WithHooks")
		}
	}

	// Options cannot be inspected directly. Create a client with a placeholder broker, and check whether the
	// custom options have replaced the placeholder.
	placeholder := []string{"unset.invalid:1"}
	opts := append([]kgo.Opt{kgo.SeedBrokers(placeholder...)}, custom...)
	client, err := kafkaclient.New(opts...) // Creating a client does not connect.
	if err != nil {
		return err
	}
	defer client.Close()
	if seeds, _ := client.OptValue(kgo.SeedBrokers).([]string); !slices.Equal(seeds, placeholder) {
		k.Brokers = seeds
	}

	k.CustomOptions = custom
	return nil
}

// AddKafkaOptions adds client options that Load applies to all brokers except the embedded one.
func (s *Schema) AddKafkaOptions(options []kgo.Opt) error {
	var probe Kafka
	if err := probe.setCustomOptions(options); err != nil {
		return err
	}

	// With brokers in the program, a subcommand that is meant for a running dev would reach the real cluster.
	if len(probe.Brokers) > 0 {
		return errors.New("it has kgo.SeedBrokers; use the setting kafka.brokers instead")
	}

	s.kafkaOptions = append(s.kafkaOptions, options...)
	return nil
}

// UsesTLS reports whether connections use TLS.
func (k *Kafka) UsesTLS() bool {
	return k.TLS || k.TLSCA != "" || k.TLSCert != ""
}

// tls returns the TLS configuration for connections to the brokers.
func (k *Kafka) tls() (*tls.Config, error) {
	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
	if k.TLSCA != "" {
		pool, err := LoadCAs(k.TLSCA, "kafka.tls.ca_file")
		if err != nil {
			return nil, err
		}

		tlsConfig.RootCAs = pool
	}

	if k.TLSCert != "" {
		if _, err := LoadKeyPair(k.TLSCert, k.TLSKey); err != nil {
			return nil, fmt.Errorf("%w: kafka.tls.cert_file and kafka.tls.key_file: %w", event.ErrConfig, err)
		}

		// Read at each handshake, so that a certificate can be renewed while the process runs.
		tlsConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c, err := LoadKeyPair(k.TLSCert, k.TLSKey)
			return &c, err
		}
	}

	return tlsConfig, nil
}

// LoadKeyPair is like tls.LoadX509KeyPair, but limits the size of the files.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	certPEM, certErr := textfile.ReadFile(certFile, bounded.MaxConfigFile)
	keyPEM, keyErr := textfile.ReadFile(keyFile, bounded.MaxConfigFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}

	return tls.X509KeyPair(certPEM, keyPEM)
}

// LoadCAs reads a PEM file of certificate authorities. Its errors wrap event.ErrConfig and name the setting key.
func LoadCAs(path, key string) (*x509.CertPool, error) {
	pem, err := textfile.ReadFile(path, bounded.MaxConfigFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", event.ErrConfig, key, err)
	}

	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%w: %s: %s contains no PEM certificate", event.ErrConfig, key, path)
	}

	return pool, nil
}

// sasl returns the configured login mechanism, or nil if there is none.
func (k *Kafka) sasl() sasl.Mechanism {
	switch k.SASLMechanism {
	case "plain":
		return plain.Auth{User: k.SASLUsername, Pass: k.SASLPassword}.AsMechanism()
	case "scram-sha-256":
		return scram.Auth{User: k.SASLUsername, Pass: k.SASLPassword}.AsSha256Mechanism()
	case "scram-sha-512":
		return scram.Auth{User: k.SASLUsername, Pass: k.SASLPassword}.AsSha512Mechanism()
	case "oauthbearer":
		return k.oauth()
	}

	return nil
}
