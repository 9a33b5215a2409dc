//go:build integration || full

package soak_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	// attemptTimeout is how long a caller waits for a frozen process.
	attemptTimeout = 7 * time.Second
	// callTimeout is how long a caller repeats a request. It is far longer than any fault.
	callTimeout = 4 * time.Minute
)

// permanentNamespace is the namespace of permanent command IDs (docs/format/records.md).
var permanentNamespace = uuid.MustParse("3b0e5d7a-91c4-4f26-8a6d-5e2f0c7b19d4")

// commandID returns the ID that the command has in the log. The command of a webhook has a random ID, so it is
// identified by its payment.
func (c *call) commandID() string {
	if c.channel == viaBank {
		return "once:" + uuid.NewSHA1(permanentNamespace, []byte("inbound\x00payments\x00id\x00"+c.key)).String()
	}

	return c.key
}

// send sends a command through its channel, and stores the response in the call.
func (l *load) send(ctx context.Context, c *call) error {
	switch c.channel {
	case viaBank:
		return l.producePayment(ctx, c)
	case viaWebhook:
		// A provider may deliver a webhook again, even after a response.
		return errors.Join(l.deliverWebhook(ctx, c), l.deliverWebhook(ctx, c))
	default:
		return l.post(ctx, c)
	}
}

func (l *load) post(ctx context.Context, c *call) error {
	body, err := protojson.Marshal(c.body)
	if err != nil {
		return err
	}

	headers := []string{"Idempotency-Key: " + c.key, "Cqrs-Metadata: call=" + c.key, "Prefer: wait=6"}
	if c.sender != "" {
		headers = append(headers, c.authorization())
	}

	resp, attempts, err := l.retry(ctx, http.MethodPost, c.stream.path()+"/"+c.verb, string(body), headers...)
	c.attempts = attempts
	c.ended = time.Now()
	switch {
	case err != nil:
		return err
	case resp.Status == http.StatusForbidden:
		c.code = denied
	case resp.Status == http.StatusConflict:
		c.code = resp.Code()
	case resp.Status != http.StatusOK:
		return fmt.Errorf("unexpected response: %s", resp)
	case c.stream.aggregate == "student":
		return l.readOwnWrite(ctx, c, resp)
	}

	return nil
}

func (c command) authorization() string {
	return "Authorization: Bearer " + c.sender + "@" + c.stream.tenant
}

func (l *load) deliverWebhook(ctx context.Context, c *call) error {
	body := fmt.Sprintf(`{"id": %q, "organisation": %q, "student": %q, "cents": %d}`,
		c.key, c.stream.tenant, c.stream.id, c.body.(*schoolv1.TopUp).Amount)
	mac := hmac.New(sha256.New, []byte(cardSecret))
	mac.Write([]byte(body))

	signature := fmt.Sprintf("X-Signature: %x", mac.Sum(nil))
	resp, attempts, err := l.retry(ctx, http.MethodPost, "/webhooks/cards", body, signature)
	c.attempts = max(c.attempts, attempts)
	if err == nil && resp.Status != http.StatusNoContent {
		return fmt.Errorf("unexpected response: %s", resp)
	}

	return err
}

// producePayment writes a payment as the bank does: first as pending, and then as booked. Some payments are booked
// twice. Each caller has its own account, which is the key of the records.
func (l *load) producePayment(ctx context.Context, c *call) error {
	statuses := []string{"pending", "booked"}
	if strings.HasSuffix(c.key, "0") {
		statuses = append(statuses, "booked")
	}

	var records []*kgo.Record
	for _, status := range statuses {
		value, err := json.Marshal(harness.Object{
			"id": c.key, "status": status, "organisation": c.stream.tenant, "student": c.stream.id,
			"cents": c.body.(*schoolv1.ReceivePayment).Amount, "bookedAt": c.began,
		})
		if err != nil {
			return err
		}

		records = append(records, &kgo.Record{Topic: inboundTopic, Key: fmt.Append(nil, c.caller), Value: value})
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return l.bank.ProduceSync(ctx, records...).FirstErr()
}

// retry repeats a request while the system is unavailable. Any other error of the server, such as 500, is a response.
// It uses the processes in turn, like a load balancer without health checks.
func (l *load) retry(
	ctx context.Context,
	method, path, body string,
	headers ...string,
) (resp harness.Response, attempts int, err error) {
	first := int(l.requests.Add(1))
	err = poll.Try(callTimeout, func() (err error) {
		if ctx.Err() != nil {
			return nil
		}

		attempts++
		api := l.system.processes()[(first+attempts)%2].API
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		resp, err = harness.Request(ctx, method, api+path, body, headers...)
		switch resp.Status {
		case http.StatusAccepted, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			return errors.New(resp.String())
		default:
			return err
		}
	})
	return resp, attempts, errors.Join(err, ctx.Err())
}
