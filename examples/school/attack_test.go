//go:build integration || full

package school_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// varying is what differs between any two responses.
var varying = regexp.MustCompile(
	`"(requestId|traceId|instance|position)":"[^"]*"|\b[0-9a-f]{32}\b|name="csrf" value="[^"]*"|\d\d:\d\d:\d\d(\.\d+)?`)

// The admin of another tenant knows the victim's IDs, keys, cursors and correlation IDs. Whatever he reads must be as
// it was before the victim had any data, and whatever he sends must leave the victim's reads as they were.
func TestAttackFromAnotherTenant(t *testing.T) {
	testmode.RequireServers(t)
	const victim, attacker = "admin@victim", "admin@attacker"
	var api struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal([]byte(call(t, attacker, "GET /openapi.json").is(t, 200).body), &api); err != nil {
		t.Fatal(err)
	}

	fill := strings.NewReplacer("{id}", "x", "{commandId}", "key", "{consumer}", "students").Replace
	reads := []string{
		"/v1/events?correlation=key", "/v1/students?q=secret", "/v1/students?email=secret@example.org",
		"/v1/students?facets=email", "/v1/orders?facets=customer",
		"/v1/students/x/state?version=1", "/v1/students/x/state?recordedAt=2100-01-01T00:00:00Z",
		"/v1/students/x/commands/key?content=true", "/v1/students/x/commands?outcome=rejected",
		"/console/", "/console/find?q=x", "/console/find?q=secret", "/console/find?q=key",
		"/console/streams/student/x", "/console/streams/order/x", "/console/streams/student/victim%2Fx",
		"/console/outcomes/student/x?command=key", "/console/related?correlation=key", "/console/lists/student",
		"/console/refusals", "/v1/refusals",
		"/console/queries/v1/rosters/{id}?id=x", "/console/pipeline/students",
		"/console/pipeline/student/commands", "/console/pipeline/school/commands", "/v1/orders/victim%2Fx",
		"/v1/orders/victim%2Fx/events", "/v1/students?tenant=victim",
	}
	var commands []string
	for _, path := range slices.Sorted(maps.Keys(api.Paths)) {
		if api.Paths[path]["get"] != nil {
			reads = append(reads, fill(path))
		}
		if api.Paths[path]["post"] != nil {
			commands = append(commands, fill(path))
		}
	}

	see := func(who string, headers ...string) map[string]string {
		seen := map[string]string{}
		for _, path := range reads {
			r := call(t, who, "GET "+path, headers...)
			seen[path] = fmt.Sprint(r.status, " ", varying.ReplaceAllString(r.body, ""))
			if r.status >= 500 {
				t.Errorf("%s: %s", path, seen[path])
			}
		}

		return seen
	}
	before := see(attacker)

	var positions []string
	bodies := map[string]string{}
	for _, command := range []string{
		`courses/x/open {"title": "secret", "capacity": 1, "price": 1}`,
		`students/x/register {"name": "secret", "email": "secret@example.org"}`,
		`students/y/register {"name": "secret", "email": "y@example.org"}`,
		`wallets/x/open {"balance": 9}`,
		`wallets/y/open {"balance": 9}`,
		`students/x/enrol {"course": "x"}`,
		`students/x/change-email {"email": "y@example.org"}`,
		`students/x/withdraw {"course": "y"}`,
		`wallets/x/transfer {"to": "y", "amount": 1}`,
		"orders/x/place " + fmt.Sprintf(placeOrder, "secret"),
	} {
		path, body, _ := strings.Cut("/v1/"+command, " ")
		key := "key"
		// the stream has had that one
		if strings.Contains(strings.Join(slices.Collect(maps.Keys(bodies)), " "), path[:strings.LastIndex(path, "/")]) {
			key = path[strings.LastIndex(path, "/")+1:]
		}

		bodies[path] = body
		if p := call(t, victim, "POST "+path+" "+body, "Idempotency-Key: "+key).header.Get("Cqrs-Position"); p != "" {
			positions = append(positions, p)
		}
	}

	after := "Cqrs-After: " + strings.Join(positions[len(positions)-2:], ", ")
	own := see(victim, after)
	if shown := slices.DeleteFunc(slices.Clone(reads), func(path string) bool {
		return !strings.Contains(own[path], "secret")
	}); len(shown) < 20 {
		t.Fatalf("the victim sees its data only in %v", shown)
	}

	if diff := cmp.Diff(before, see(attacker, after)); diff != "" {
		t.Errorf("the attacker learns something (-before +after):\n%s", diff)
	}

	for _, list := range []string{
		"/v1/students?limit=1", "/v1/students?limit=1&q=secret",
		"/v1/students/x/events?limit=1", "/v1/students/x/commands?limit=1", "/v1/events?correlation=enrol&limit=1",
	} {
		cursor := call(t, victim, "GET "+list, after).is(t, 200).field("cursor")
		if r := call(t, attacker, "GET "+list+"&cursor="+url.QueryEscape(cursor)); cursor == "" || r.status >= 500 ||
			strings.Contains(r.body, "school.v1") || strings.Contains(r.body, "secret") {
			t.Errorf("%s with the cursor %q: %+v", list, cursor, r)
		}
	}

	for path, seen := range see(attacker, "Cqrs-Tenant: victim") {
		if strings.Contains(seen, "secret@") && !strings.Contains(path, "secret") ||
			strings.HasPrefix(path, "/v1/") && !strings.HasPrefix(seen, "4") && seen != before[path] {
			t.Errorf("%s with the victim's tenant: %s", path, seen)
		}
	}

	for _, path := range commands {
		request := "POST " + path + " " + map[bool]string{true: "{}", false: bodies[path]}[bodies[path] == ""]
		// accounts have no tenants
		if strings.HasPrefix(path, "/v1/auth/") || strings.HasPrefix(path, "/v1/me/") ||
			strings.HasPrefix(path, "/v1/users/") {
			if r := call(t, attacker, request); r.status < 400 && strings.HasPrefix(path, "/v1/users/") {
				t.Errorf("%s: %+v", request, r)
			}

			continue
		}

		// A webhook ignores the login and the header, and takes its tenant from the signed body.
		if strings.HasPrefix(path, "/webhooks/") {
			call(t, attacker, request, "Cqrs-Tenant: victim").is(t, 401, "bad_signature")
			continue
		}

		call(t, attacker, request, "Cqrs-Tenant: victim").is(t, 403)
		for _, key := range []string{"key", path[strings.LastIndex(path, "/")+1:]} {
			r := call(t, attacker, request, "Idempotency-Key: "+key)
			if r.status >= 500 || strings.HasPrefix(path, "/v1/pipeline") && r.status != 403 ||
				key == "key" && r.header.Get("Idempotent-Replayed") != "" || r.field("code") == "not_unique" {
				t.Errorf("%s: %+v", request, r)
			}
		}
	}

	call(t, attacker,
		`POST /v1/commands {"aggregate": "wallet", "id": "y", "command": "transfer", "data": {"to": "x", "amount": 1}}`, "Content-Type: application/x-ndjson").is(t, 200, "wallet_unknown")
	call(t, attacker, `POST /v1/students/z/register {"name": "z", "email": "y@example.org"}`).is(t, 200)
	// it has no event
	after = call(t, victim, `POST /v1/students/y/change-email {"email": "y@example.org"}`).is(t, 200).after()
	now := see(victim, after)

	// That command of the victim is the only one that may have been added to the totals, which the console repeats.
	const summary, overview = "/v1/events/summary", "/console/"
	own[summary] = strings.Replace(own[summary], `"accepted":{"value":2,`, `"accepted":{"value":3,`, 1)
	acceptedTotals := regexp.MustCompile(`Accepted commands</dt><dd>\d+|<td class="num">\d+</td>\n`)
	own[overview] = acceptedTotals.ReplaceAllString(own[overview], "")
	now[overview] = acceptedTotals.ReplaceAllString(now[overview], "")
	if diff := cmp.Diff(own, now); diff != "" {
		t.Errorf("the attacker changes something (-before +after):\n%s", diff)
	}
}
