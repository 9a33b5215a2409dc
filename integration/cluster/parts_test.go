//go:build full

package cluster

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// An application's custom code works when the chart runs each role in its own pods, behind the gateway.
func TestCustomParts(t *testing.T) {
	r := prepare(t)
	r.loadImage(t, "parts:cluster-1", "./internal/parts")
	r.args[slices.Index(r.args, "testdata/values.yaml")] = "testdata/parts.yaml"
	r.args = append(r.args, "--set", "image.repository=parts")
	kafka := r.Kafka(t, kgo.ConsumeTopics("public.enrolments"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if _, err := kadm.NewClient(kafka).CreateTopics(t.Context(), 2, 1, nil,
		"bank.payments", "public.enrolments"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = kadm.NewClient(kafka).DeleteTopics(context.Background(), "bank.payments", "public.enrolments")
	})

	r.install(t)
	r.post(t, "/v1/wallets/ada/open", "{}")

	t.Run("worker", func(t *testing.T) { r.awaitWallet(t, "of-worker", `"version":1`) })
	t.Run("public route", func(t *testing.T) {
		const payment = `{"id": "pay-1", "organisation": "acme", "student": "ada", "cents": 500}`
		mac := hmac.New(sha256.New, []byte("card-secret"))
		mac.Write([]byte(payment))
		resp := r.Do(t, http.MethodPost, "/webhooks/cards", payment,
			fmt.Sprintf("X-Signature: %x", mac.Sum(nil)), "Authorization: Basic of-the-provider")
		if resp.Status != http.StatusNoContent {
			t.Fatalf("got %s, want the status 204", resp)
		}

		r.awaitWallet(t, "ada", `"balance":500`)
	})
	t.Run("prepared field", func(t *testing.T) {
		r.post(t, "/v1/rates/GBP/set", `{"cents": 120}`)
		r.post(t, "/v1/wallets/ada/exchange", `{"currency": "GBP", "units": 10}`)
		r.awaitWallet(t, "ada", `"balance":1700`)
	})
	t.Run("inbound topic", func(t *testing.T) {
		const payment = `{"id": "b-1", "status": "booked", "organisation": "acme", "student": "ada", "cents": 30}`
		record := &kgo.Record{Topic: "bank.payments", Key: []byte("ada"), Value: []byte(payment)}
		if err := kafka.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}

		r.awaitWallet(t, "ada", `"balance":1730`)
	})
	t.Run("outbound topic", func(t *testing.T) {
		r.post(t, "/v1/courses/go/open", `{"title": "Go", "capacity": 5}`)
		r.post(t, "/v1/students/ada/register", `{"name": "Ada", "email": "ada@example.com"}`)
		r.post(t, "/v1/students/ada/enrol", `{"course": "go"}`)

		ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
		defer cancel()
		fetches := kafka.PollRecords(ctx, 1)
		if records := fetches.Records(); len(records) != 1 || string(records[0].Key) != "acme/ada/go" {
			t.Errorf("got %v, %v; want one record with the key acme/ada/go", records, fetches.Err())
		}
	})
}

// loadImage builds and loads an image, which is cqrsflow's image with another program. buildArgs are the last arguments
// of go build. It returns the path of the program.
func (r *release) loadImage(t *testing.T, image string, buildArgs ...string) string {
	t.Helper()
	dir := t.TempDir()
	build := []string{"CGO_ENABLED=0", "go", "build", "-trimpath", "-ldflags=-s -w", "-o", dir + "/program"}
	r.must(t, "env", append(build, buildArgs...)...)
	const dockerfile = "FROM cqrsflow:cluster-1\nCOPY program /cqrsflow\n"
	if _, err := r.run(dockerfile, "docker", "build", "-q", "-t", image, "-f", "-", dir); err != nil {
		t.Fatal(err)
	}

	r.must(t, filepath.Join(os.Getenv(scriptsEnv), "load.sh"), image)
	return dir + "/program"
}

// post sends a command of the organisation acme, and waits until the lists and the history contain its effect.
func (r *release) post(t *testing.T, path, body string) {
	t.Helper()
	resp := r.Do(t, http.MethodPost, path, body, "Cqrs-Tenant: acme", "Cqrs-Wait-For: sql, history")
	if resp.Status >= http.StatusMultipleChoices {
		t.Fatalf("POST %s: got %s, want a success", path, resp)
	}
}

// awaitWallet waits until the JSON of a wallet of the organisation acme contains the text.
func (r *release) awaitWallet(t *testing.T, id, text string) {
	t.Helper()
	poll.Eventually(t, 2*harness.Timeout, "the wallet "+id+" has "+text, func() error {
		return r.Get(t.Context(), "/v1/wallets/"+id, func(body []byte) error {
			if !strings.Contains(string(body), text) {
				return fmt.Errorf("it is %s", body)
			}

			return nil
		}, "Cqrs-Tenant: acme")
	})
}
