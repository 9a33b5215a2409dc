package embedded

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// listenerAt is a listener that only has an address.
type listenerAt struct {
	net.Listener
	ip string
}

func (l listenerAt) Addr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(l.ip)} }

func TestOnlyDevOnLoopbackTrustsItsKafka(t *testing.T) {
	for name, tc := range map[string]struct {
		isDev             bool
		ip, setting, want string
	}{
		"dev":                   {isDev: true, ip: "127.0.0.1", want: config.DevTrustedTopics},
		"dev with IPv6":         {isDev: true, ip: "::1", want: config.DevTrustedTopics},
		"dev on all interfaces": {isDev: true, ip: "::"},
		"dev on a network":      {isDev: true, ip: "192.0.2.1"},
		"dev with the setting":  {isDev: true, ip: "127.0.0.1", setting: "none", want: "none"},
		"an application's test": {ip: "127.0.0.1"},
	} {
		host := &process.Host{Settings: &config.Settings{}, Embedding: &process.Embedding{TrustsLoopback: tc.isDev}}
		host.Settings.Principals.TrustedTopics = tc.setting
		embedded := servers{Host: host, kafkaListener: listenerAt{ip: tc.ip}}

		embedded.trustLoopback()
		assert.Equal(t, tc.want, host.Settings.Principals.TrustedTopics, name)
	}
}
