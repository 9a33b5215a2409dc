package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// Commands are signed for their sender, exactly as they are published. Those of anonymous callers are not signed.
func TestCommandsAreSigned(t *testing.T) {
	keys, err := signature.ParseKeyring(secret.GenerateText("k"))
	if err != nil {
		t.Fatal(err)
	}

	f := apitest.New(t, func(c *apitest.Setup) { c.Signer = &signature.Signer{Keys: keys} })
	var signed []string
	f.Processor.Override = func(c wire.Command, _, contentType string, body []byte) (wire.Outcome, error) {
		m := signature.MessageOf("cqrsflow.order.commands", &c, contentType, body)
		p, err := keys.Verify([]byte(c.Auth), &m, time.Now())
		if err != nil {
			t.Errorf("%s: %v", c.Type, err)
		}

		signed = append(signed, p.String()+" "+strings.Join(p.Roles, ",")+" "+p.Session)
		return wire.Outcome{Kind: event.Rejected, Code: "no", Stream: c.Stream, CommandID: c.ID}, nil
	}
	send := func(as principal.Principal, path, contentType, body string) {
		r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
		r.Header.Set("Content-Type", contentType)
		r.Header.Set("If-Match", `"7"`)
		if path == "/v1/commands" {
			r.Header.Del("If-Match")
		}

		f.Send(r.WithContext(principal.NewContext(r.Context(), as)))
	}
	ada := principal.Principal{Kind: principal.User, ID: "ada", Session: "s-1", Roles: []string{"clerk", "auditor"}}
	send(ada, "/v1/orders/o1/place", "application/json", apitest.PlaceBody)
	send(ada, "/v1/commands", "application/x-ndjson", `{"aggregate":"order","id":"o1","command":"pay","data":{}}`)
	send(principal.Principal{}, "/v1/orders/o1/place", "application/json", apitest.PlaceBody)
	want := []string{"user:ada auditor,clerk s-1", "user:ada auditor,clerk s-1", "anonymous  "}
	if strings.Join(signed, "|") != strings.Join(want, "|") {
		t.Errorf("signed as %q, want %q", signed, want)
	}
}
