package documents_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// The lists and queries that a program adds are in the document, and their read models can be waited for.
func TestOwnPartsAreDocumented(t *testing.T) {
	f, _ := apitest.Listed(t)
	f.Config.Comments = map[string]string{"cqrsflow.sample.v1.Sample.note": "A comment of theirs."}
	if err := f.BuildDocuments(); err != nil {
		t.Fatal(err)
	}

	document := f.Do(http.MethodGet, "/openapi.json", "").Want(200).Body
	for _, want := range []string{
		`"/v1/trials"`, `"/v1/trials/{id}"`, `"minNumber"`, `"measuredFrom"`, `"createdAt"`,
		`"/v1/busy/{who}"`, "A comment of theirs.",
	} {
		if !strings.Contains(document, want) {
			t.Errorf("the document lacks %s", want)
		}
	}

	if got := f.Config.Reads.WaitFor()["sql"]; !strings.Contains(strings.Join(got, " "), "trials busy") {
		t.Errorf("sql is %v", got)
	}
}

// TestOpenAPI checks what readers of the document rely on: references resolve, path variables are declared, IDs are
// unique, and every route has an operation.
func TestOpenAPI(t *testing.T) {
	f := documented(t)
	r := f.Do(http.MethodGet, "/openapi.json", "").Want(200)
	if r.Header.Get("Content-Type") != "application/json" || r.Header.Get("ETag") == "" {
		t.Errorf("headers are %v", r.Header)
	}

	if path := os.Getenv("CQRSFLOW_WRITE_OPENAPI"); path != "" { // for validators that are not written in Go
		if err := os.WriteFile(path, []byte(r.Body), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	doc := r.JSON()
	if doc["openapi"] != "3.1.0" {
		t.Errorf("the version is %v", doc["openapi"])
	}

	schemas := doc["components"].(map[string]any)["schemas"].(map[string]any)
	for _, ref := range refs(doc) {
		name, ok := strings.CutPrefix(ref, documents.SchemaPrefix)
		if !ok || schemas[name] == nil {
			t.Errorf("the reference %s leads nowhere", ref)
		}
	}

	ids := map[string]bool{}
	paths := doc["paths"].(map[string]any)
	for path, item := range paths {
		for method, v := range item.(map[string]any) {
			op := v.(map[string]any)
			id := op["operationId"].(string)
			if ids[id] || op["summary"] == "" || len(op["responses"].(map[string]any)) < 3 {
				t.Errorf("%s %s: the ID %s is taken, or something is missing", method, path, id)
			}

			ids[id] = true
			checkParameters(t, path, op)
			if body, ok := op["requestBody"].(map[string]any); ok {
				for media, m := range body["content"].(map[string]any) {
					if m.(map[string]any)["example"] == nil {
						t.Errorf("%s %s: the body of type %s has no example", method, path, media)
					}
				}
			}
		}
	}

	for _, want := range []string{
		"/v1/orders/{id}/place", "/v1/orders/{id}/add-line", "/v1/accounts/{id}/deposit",
		"/v1/commands", "/v1/orders", "/v1/orders/{id}",
		"/v1/customers", "/v1/customers/{id}", "/v1/sales/daily", "/v1/accounts/{id}/events", "/v1/orders/{id}/state",
		"/v1/orders/{id}/commands/{commandId}",
	} {
		if paths[want] == nil {
			t.Errorf("%s is missing", want)
		}
	}

	if paths["/v1/customers/{id}/record-purchase"] != nil {
		t.Error("a command that is not public has a path")
	}
}

var (
	others = []api.Endpoint{
		{
			Method: http.MethodPost, Path: "/v1/auth/login", Permission: api.Public, Backend: "identity",
			ID: "login", Tag: "auth", Summary: "Log in",
			Request:   api.Example(api.Principal{ID: "ada"}),
			Responses: api.ReturnsExample(http.StatusOK, api.Principal{ID: "ada"}),
			Problems:  []string{"login_failed"},
		},
		{
			Method: http.MethodDelete, Path: "/v1/auth/sessions/{id}", Permission: api.WithRole("admin"),
			Backend: "identity",
			ID:      "logout", Tag: "auth", Summary: "End a session", Responses: api.NoContent,
		},
	}
	theirProblems = []api.ProblemKind{
		{Code: "login_failed", Status: 401, Title: "Login failed", Text: "The password is wrong."},
	}
)

// The operations of other services are in the document and on the page, with their responses.
func TestOthersAreDescribed(t *testing.T) {
	f := documented(t, func(c *apitest.Setup) {
		c.FeatureEndpoints = others
		c.Problems = theirProblems
	})

	doc := f.Do(http.MethodGet, "/openapi.json", "").Want(200).JSON()
	components := doc["components"].(map[string]any)
	for _, ref := range refs(doc) {
		if name, ok := strings.CutPrefix(ref, documents.SchemaPrefix); !ok ||
			components["schemas"].(map[string]any)[name] == nil {
			t.Errorf("the reference %s leads nowhere", ref)
		}
	}

	if components["securitySchemes"].(map[string]any)[documents.SecurityScheme] == nil {
		t.Error("the access token is not described")
	}

	page := f.Do(http.MethodGet, "/docs", "").Want(200).Body
	ops := others
	paths := doc["paths"].(map[string]any)
	for _, o := range ops {
		item, _ := paths[o.Path].(map[string]any)
		op, ok := item[strings.ToLower(o.Method)].(map[string]any)
		if !ok {
			t.Errorf("%s %s is missing", o.Method, o.Path)
			continue
		}

		checkParameters(t, o.Path, op)
		security, _ := op["security"].([]any)
		status := strconv.Itoa(o.Responses[0].Status)
		if len(security) > 0 != (o.Permission != api.Public) || op["responses"].(map[string]any)[status] == nil {
			t.Errorf("%s: %v", o.Path, op)
		}

		if body, ok := op["requestBody"].(map[string]any); ok != (o.Request.Type != nil) ||
			ok && body["content"].(map[string]any)["application/json"].(map[string]any)["example"] == nil {
			t.Errorf("%s has no example", o.Path)
		}

		if !strings.Contains(page, `id="`+o.ID+`"`) {
			t.Errorf("%s is not on the page", o.ID)
		}
	}

	for path, item := range paths { // and nothing under identity's paths that it does not serve
		for method := range item.(map[string]any) {
			ours := strings.HasPrefix(path, "/v1/auth/") || strings.HasPrefix(path, "/v1/users") ||
				strings.HasPrefix(path, "/v1/me") || strings.HasPrefix(path, "/.well-known/")
			if ours && !slices.ContainsFunc(ops, func(o api.Endpoint) bool {
				return o.Path == path && strings.EqualFold(o.Method, method)
			}) {
				t.Errorf("no service has the operation %s %s", method, path)
			}
		}
	}

	for _, k := range theirProblems {
		if !strings.Contains(page, `id="problem-`+k.Code+`"`) {
			t.Errorf("the problem %s is not described", k.Code)
		}
	}

	f.Config.Problems = nil
	if err := f.BuildDocuments(); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), "which is not described") {
		t.Errorf("a problem that is not described: %v", err)
	}
}

var variable = regexp.MustCompile(`\{(\w+)\}`)

func checkParameters(t *testing.T, path string, op map[string]any) {
	t.Helper()
	var declared []string
	seen := map[string]bool{}
	params, _ := op["parameters"].([]any)
	for _, v := range params {
		p := v.(map[string]any)
		key := p["in"].(string) + " " + p["name"].(string)
		if seen[key] || p["schema"] == nil || p["description"] == nil {
			t.Errorf("%s: the parameter %s is declared twice, or has no schema or description", path, key)
		}

		seen[key] = true
		if p["in"] == "path" {
			declared = append(declared, p["name"].(string))
		}
	}

	var used []string
	for _, m := range variable.FindAllStringSubmatch(path, -1) {
		used = append(used, m[1])
	}

	slices.Sort(declared)
	slices.Sort(used)
	if !slices.Equal(declared, used) {
		t.Errorf("%s declares %v", path, declared)
	}
}

func refs(v any) (out []string) {
	switch v := v.(type) {
	case map[string]any:
		for k, e := range v {
			if s, ok := e.(string); ok && k == "$ref" {
				out = append(out, s)
			}

			out = append(out, refs(e)...)
		}
	case []any:
		for _, e := range v {
			out = append(out, refs(e)...)
		}
	}

	return out
}

// TestCommandSchemas shows how the messages of .proto files are described, including their rules and comments.
func TestCommandSchemas(t *testing.T) {
	f := documented(t)
	doc := f.Do(http.MethodGet, "/openapi.json", "").JSON()
	schemas := doc["components"].(map[string]any)["schemas"].(map[string]any)
	text, err := json.MarshalIndent(map[string]any{
		"order.v1.PlaceOrder":                schemas["order.v1.PlaceOrder"],
		"order.v1.Line":                      schemas["order.v1.Line"],
		"cqrsflow.bench.v1.Deposit":          schemas["cqrsflow.bench.v1.Deposit"],
		"account.Accepted":                   schemas["account.Accepted"],
		"cqrsflow.bench.v1.AccountState.out": schemas["cqrsflow.bench.v1.AccountState.out"],
	}, "", "  ")
	if err != nil {
		t.Fatal(err)
	}

	apitest.Golden(t, "schemas.json", string(text))
}

// The problems of a gateway in front of the API are documented.
func TestGatewayIsDocumented(t *testing.T) {
	paths := documented(t).Do(http.MethodGet, "/openapi.json", "").JSON()["paths"].(map[string]any)
	responses := paths["/v1/orders"].(map[string]any)["get"].(map[string]any)["responses"].(map[string]any)
	for _, status := range []string{"408", "429", "502", "504"} {
		if responses[status] == nil {
			t.Errorf("%s is not documented", status)
		}
	}

	for _, code := range api.GatewayCodes {
		if api.NewProblem(code, "").Code != code {
			t.Errorf("the problem %s is not described", code)
		}
	}
}
