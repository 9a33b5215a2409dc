//go:build integration || full

package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// The whole program enforces its policies. Callers with a token or a signature may do what the policies permit, and
// others nothing. Revoking a session or a role takes effect with the next command.
func enforcesPolicies(d *running) {
	t := d.t
	t.Helper()
	// The import was signed, and so were the purchases that its orders caused.
	var customers struct {
		Items []struct {
			Orders int `json:"orders"`
		} `json:"items"`
	}
	d.get("/v1/customers", &customers)
	if len(customers.Items) == 0 || customers.Items[0].Orders == 0 {
		t.Errorf("%+v", customers)
	}

	// Users can register and log in.
	post := func(path, body, token string, into any) (status int) {
		t.Helper()
		resp := d.send(http.MethodPost, path, body, token)
		defer resp.Body.Close()
		if into != nil {
			if err := json.NewDecoder(resp.Body).Decode(into); err != nil {
				t.Fatalf("%s: %v", path, err)
			}
		}

		return resp.StatusCode
	}
	if status := post("/v1/auth/register", `{"email":"bea@example.org"}`, "", nil); status != 202 {
		t.Errorf("register: %d\n%s", status, d.stderr)
	}

	login := func(role string) (token, id string) {
		t.Helper()
		var in struct{ AccessToken, ID string }
		poll.Within(t, time.Minute, "the sample "+role+" logs in", func() bool {
			return post("/v1/auth/login", `{"email":"`+role+`@example.com","password":"seven lamps over the quay"}`,
				"", &in) == 200
		})
		resp := d.send(http.MethodGet, "/v1/me", "", in.AccessToken)
		defer resp.Body.Close()
		if err := json.NewDecoder(resp.Body).Decode(&in); err != nil || in.ID == "" {
			t.Fatalf("who is the %s: %v", role, err)
		}

		return in.AccessToken, in.ID
	}
	if out := d.client(0, "user", "list"); !strings.Contains(out, "admin@example.com") {
		t.Errorf("user list: %s", out)
	}

	body := func(customer string) string {
		return `{"customer":"` + customer +
			`","lines":[{"sku":"cd","quantity":1,"total":{"amount":"11.77","currency":"USD"}}]}`
	}
	customer, id := login("customer")
	clerk, clerkID := login("clerk")
	for _, tc := range []struct {
		path, body, token string
		status            int
	}{
		{"/v1/orders/o-1/place", body("ada"), "", 401},
		{"/v1/orders/o-1/place", body("ada"), "no token at all", 401},
		{"/v1/orders/o-1/place", body("ada"), customer, 403},
		{"/v1/orders/o-1/place", body(id), customer, 200},
		{"/v1/orders/o-1/pay", "{}", clerk, 200},
		{"/v1/auth/logout", "", customer, 204},
		{"/v1/orders/o-1/annotate", `{"text":"it is late"}`, customer, 401},
		{"/v1/orders/o-1/annotate", `{"text":"it is late"}`, clerk, 200},
	} {
		if status := post(tc.path, tc.body, tc.token, nil); status != tc.status {
			t.Errorf("%s %s: %d, want %d", tc.path, tc.body, status, tc.status)
		}
	}

	d.client(0, "user", "roles", clerkID, "customer")
	if status := post("/v1/orders/o-1/ship", "{}", clerk, nil); status != 401 && status != 403 {
		t.Errorf("a clerk without the role ships: %d", status)
	}

	if code, out, _ := runCLI(t, "", nil, "publish", "order/o-2", "place", body("ada"), "--kafka-brokers",
		d.file().Kafka, "--by", "on-call"); code != 1 ||
		!strings.Contains(out, "permission_denied: anonymous may not do order.v1.PlaceOrder") {
		t.Errorf("without a key: %d, %s", code, out)
	}

	d.client(0, "publish", "order/o-2", "place", body("ada"))

	// The log must not contain the price. A time such as 13:08:11.771 has the same digits.
	log := regexp.MustCompile(`\d\d:\d\d:\d\d\.\d+`).ReplaceAllString(d.stderr.String(), "")
	if !strings.Contains(log, `"msg":"denied"`) ||
		!strings.Contains(log, `"policy":"default-deny"`) || strings.Contains(log, "11.77") {
		t.Errorf("the audit: %s", log)
	}

	metrics, err := http.Get(d.file().Ops + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer metrics.Body.Close()
	text, err := io.ReadAll(metrics.Body)
	if want := `cqrsflow_command_denials_total{aggregate="order",code="permission_denied"} `; err != nil ||
		!strings.Contains(string(text), want) {
		t.Errorf("the metrics lack %s: %v", want, err)
	}
}
