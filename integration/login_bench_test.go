//go:build integration || full

package integration_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/crypto/argon2"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// BenchmarkLogin measures how long a login over HTTP takes in addition to its password hash, one login at a time. After
// each login, this process computes a hash with the same parameters, so a busy machine slows down both. Logins before
// the measurement warm up the servers.
func BenchmarkLogin(b *testing.B) {
	b.Run("servers", func(b *testing.B) {
		g := newIdentitySystem(b)
		benchmarkLogin(b, g.person("ada"), 1000)
	})
	b.Run("dev", func(b *testing.B) {
		d := harness.NewDev(b)
		g := d.Start(b)
		benchmarkLogin(b, &harness.User{
			Email:    "ada@example.org",
			Password: ownPassword,
			Name:     "Ada",
			API:      g.API,
			Outbox:   filepath.Join(d.Dir, "outbox"),
		}, 50)
	})
}

// benchmarkLogin measures after warmUp logins. That must be enough for them to stop getting faster, but within the
// gateway's rate limit.
func benchmarkLogin(b *testing.B, p *harness.User, warmUp int) {
	p.Register(b)
	p.Login(b)
	p.Access = ""
	var logins, hashes []time.Duration
	for range warmUp {
		p.Must(b, 200, post, "/v1/auth/login", p.Credentials(), nil)
	}

	for b.Loop() {
		began := time.Now()
		p.Must(b, 200, post, "/v1/auth/login", p.Credentials(), nil)
		between := time.Now()
		argon2.IDKey([]byte(p.Password), make([]byte, 16), 2, 19<<10, 1, 32) // the default parameters of accounts
		logins = append(logins, between.Sub(began))
		hashes = append(hashes, time.Since(between))
	}

	report(b, "login", logins)
	report(b, "hash", hashes)
	middle := (len(logins) - 1) / 2 // both are sorted now
	b.ReportMetric(float64((logins[middle]-hashes[middle]).Microseconds())/1000, "besides-p50-ms")
}

// report reports the median and the 99th percentile in place of the time of an iteration.
func report(b *testing.B, what string, took []time.Duration) {
	b.Helper()
	slices.Sort(took)
	for _, p := range []int{50, 99} {
		b.ReportMetric(float64(took[p*(len(took)-1)/100].Microseconds())/1000, fmt.Sprintf("%s-p%d-ms", what, p))
	}

	b.ReportMetric(0, "ns/op")
}
