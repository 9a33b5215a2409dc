package policy

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/prototest"
)

const productSchema = `syntax = "proto3";
package product;
import "cqrsflow/type/v1/money.proto";
import "cqrsflow/v1/options.proto";
import "google/protobuf/timestamp.proto";

enum Reason { REASON_UNSPECIFIED = 0; REASON_DAMAGED = 1; REASON_LOST = 2; }

message Adjust {
  int32 quantity = 1;
  Reason reason = 2;
  optional int64 discount = 3;
  uint64 serial = 4;
  double weight = 5;
  float ratio = 6;
  bool is_urgent = 7;
  cqrsflow.type.v1.Money value = 8;
  google.protobuf.Timestamp counted_at = 9;
  repeated string keepers = 10;
  repeated Line lines = 11;
  Adjust earlier = 12;
  map<string, string> labels = 13;
  bytes photo = 14;
  string witness = 15 [(cqrsflow.v1.personal) = {}];
  string email = 16;
  repeated Reason causes = 17;
}

message Line {
  optional string sku = 1;
  cqrsflow.type.v1.Money price = 2;
  string packer = 3 [(cqrsflow.v1.personal) = {}];
}

message Rename { string title = 1; repeated Rename lines = 2; }
message Reserve { int32 units = 1; }
message Transfer { string email = 1; }
message Adjusted { string email = 1 [(cqrsflow.v1.personal) = {}]; }`

// products is an aggregate whose commands have fields of every kind.
type products struct {
	t          *testing.T
	typ        *aggregates.Type
	vocabulary *Vocabulary
}

func newProducts(t *testing.T) products {
	t.Helper()
	typ := aggregate(t, "product", nil)
	typ.Personal, typ.Boundary = true, "stock"
	typ.Relations = []aggregates.Relation{{Name: "keepers", Many: true}}
	typ.Commands = []aggregates.Command{
		{Type: "product.Adjust"}, {Type: "product.Rename"}, {Type: "product.Reserve", Step: true},
	}
	typ.Messages = map[string]protoreflect.MessageType{}
	messages := prototest.Messages(t, productSchema)
	for i := range messages.Len() {
		message := messages.Get(i)
		typ.Messages[string(message.FullName())] = dynamicpb.NewMessageType(message)
	}

	depot := aggregate(t, "depot", nil)
	depot.Boundary = "stock"
	depot.Commands = []aggregates.Command{{Type: "product.Transfer", Transaction: true}}
	depot.Messages = map[string]protoreflect.MessageType{"product.Transfer": typ.Messages["product.Transfer"]}

	vocabulary, err := NewVocabulary([]*aggregates.Type{typ, depot})
	require.NoError(t, err)
	return products{t: t, typ: typ, vocabulary: vocabulary}
}

// parse returns the policies, after one that permits everything to every user.
func (p products) parse(policies string) (*Set, error) {
	const everything = `@id("all") permit (principal is User, action, resource);`
	return Parse(p.vocabulary, []Source{{Name: "test.cedar", Text: []byte(everything + policies)}})
}

func (p products) mustParse(policies string) *Set {
	p.t.Helper()
	set, err := p.parse(policies)
	require.NoError(p.t, err)
	return set
}

// request has no Body if body is empty.
func (p products) request(sender principal.Principal, command, body string) *Request {
	p.t.Helper()
	request := &Request{
		Principal: sender, Command: "product." + command, Aggregate: "product", Stream: "p-1", Exists: true,
		Facts: given(aggregates.Facts{}),
	}
	if body != "" {
		request.Body = p.typ.Messages[request.Command].New().Interface()
		require.NoError(p.t, codec.Unmarshal(codec.ContentTypeJSON, []byte(body), request.Body))
	}

	return request
}

func forbidClerks(condition string) string {
	return `@id("limit") forbid (principal in Role::"clerk", action == Action::"product.Adjust", resource)
		when { ` + condition + ` };`
}

// The bodies of a case go to one Set in turn, so a remembered decision would fail the test, too.
func TestPoliciesSeeTheFieldsOfACommand(t *testing.T) {
	p := newProducts(t)
	for _, tc := range []struct{ condition, permitted, forbidden string }{
		{`context.command.quantity < -100`, `{"quantity": -100}`, `{"quantity": -101}`},
		{`context.command.quantity == 0`, `{"quantity": 1}`, `{}`},
		{`context["command"]["isUrgent"]`, `{}`, `{"isUrgent": true}`},
		{`context.command.reason == "lost"`, `{"reason": "damaged"}`, `{"reason": "REASON_LOST"}`},
		{`context.command.causes.contains("lost")`, `{}`, `{"causes": ["damaged", "lost"]}`},
		{`context.command has discount`, `{}`, `{"discount": 0}`},
		{`context.command.serial > 9223372036854775806`, `{"serial": 1}`, `{"serial": "9223372036854775807"}`},
		{`context.command.weight.greaterThan(decimal("0.29"))`, `{"weight": 0.29}`, `{"weight": 0.2901}`},
		{`context.command.ratio.lessThan(decimal("-0.1"))`, `{"ratio": -0.1}`, `{"ratio": -0.1001}`},
		{
			`context.command has value && context.command.value.amount.greaterThan(decimal("100.00"))`,
			`{"value": {"amount": "100"}}`, `{"value": {"amount": "100.01"}}`,
		},
		{
			`context.command has countedAt && context.command.countedAt < datetime("2010-12-03")`,
			`{"countedAt": "2010-12-03"}`, `{"countedAt": "2010-12-02T23:59:59.999999Z"}`,
		},
		{
			`context.command has earlier.earlier && context.command.earlier.earlier.quantity == 1`,
			`{"earlier": {"quantity": 1}}`, `{"earlier": {"earlier": {"quantity": 1}}}`,
		},
		// The field has the name of a relation.
		{`context.command.keepers.contains("ada")`, `{"keepers": ["bea"]}`, `{"keepers": ["bea", "ada"]}`},
		{
			`!["a", "b"].containsAll(context.command.lines.sku)`,
			`{"lines": [{"sku": "a"}, {"sku": "b"}]}`, `{"lines": [{"sku": "a"}, {}]}`,
		},
		{
			`context.command.lines.price.amount.contains(decimal("0.0"))`,
			`{}`, `{"lines": [{"price": {"amount": "1"}}, {}]}`,
		},
	} {
		set := p.mustParse(forbidClerks(tc.condition))
		for range 2 {
			assert.Equal(t, Decision{Allowed: true, Policy: "all"},
				set.Command(p.request(clerk, "Adjust", tc.permitted)), tc.condition)
			assert.Equal(t, Decision{Policy: "limit"},
				set.Command(p.request(clerk, "Adjust", tc.forbidden)), tc.condition)
		}

		explanation, err := set.ExplainCommand(p.request(clerk, "Adjust", tc.forbidden))
		require.NoError(t, err)
		assert.Equal(t, Decision{Policy: "limit"}, explanation.Decision, tc.condition)
	}
}

func TestAValueThatCedarCannotRepresentDeniesTheCommand(t *testing.T) {
	p := newProducts(t)
	const isHeavy = `context.command.weight.greaterThan(decimal("100.0"))`
	for _, tc := range []struct{ condition, body string }{
		{`context.command.serial > 100`, `{"serial": "9223372036854775808"}`},
		{isHeavy, `{"weight": 100.00001}`},
		{isHeavy, `{"weight": 1e15}`},
		{isHeavy, `{"weight": "NaN"}`},
		{isHeavy, `{"weight": "Infinity"}`},
		{`context.command.lines.price.amount.isEmpty()`, `{"lines": [{"price": {"amount": "1e9"}}]}`},
	} {
		set := p.mustParse(forbidClerks(tc.condition))
		decision := set.Command(p.request(clerk, "Adjust", tc.body))
		assert.False(t, decision.Allowed, tc.body)
		require.ErrorContains(t, decision.Err, "policies cannot read", tc.body)

		explanation, err := set.ExplainCommand(p.request(clerk, "Adjust", tc.body))
		require.NoError(t, err)
		assert.Equal(t, decision, explanation.Decision, tc.body)

		assert.True(t, set.Command(p.request(admin, "Adjust", tc.body)).Allowed, "no policy for admins reads it")
	}
}

func TestOnlyTheFieldsThatAPolicyNeedsAreRead(t *testing.T) {
	p := newProducts(t)
	set := p.mustParse(forbidClerks(`context.command.quantity < -100`))

	assert.True(t, set.Command(p.request(clerk, "Adjust", `{"weight": "NaN"}`)).Allowed, "another field")
	assert.True(t, set.decideStateless(p.request(clerk, "Rename", "")).isValid, "another command")
	assert.True(t, set.decideStateless(p.request(admin, "Adjust", "")).isValid, "another role")

	withoutBody := set.Command(p.request(clerk, "Adjust", ""))
	assert.False(t, withoutBody.Allowed)
	assert.ErrorIs(t, withoutBody.Err, ErrNoBody)
}

func TestAPolicyForAGroupReadsTheCommandsThatHaveTheField(t *testing.T) {
	p := newProducts(t)
	set := p.mustParse(`
		@id("limit") forbid (principal, action, resource) when { context has command &&
			context.command has quantity && context.command.quantity < -100 };
		@id("skus") forbid (principal, action in Action::"product.commands", resource) when {
			context.command has lines.sku && context.command.lines.sku.contains("gold") };
		@id("one") forbid (principal, action, resource == product::"p-1") when { context.command has discount };`)

	assert.Equal(t, "limit", set.Command(p.request(clerk, "Adjust", `{"quantity": -101}`)).Policy)
	assert.Equal(t, "skus", set.Command(p.request(clerk, "Adjust", `{"lines": [{"sku": "gold"}]}`)).Policy)
	assert.True(t, set.Command(p.request(clerk, "Rename", `{"lines": [{}]}`)).Allowed)
	assert.True(t, set.Scope(clerk, "products.read").IsAll())

	erasure := p.request(clerk, "Adjust", "")
	erasure.Command = personal.ForgetType
	assert.True(t, set.Command(erasure).Allowed, "a policy about fields is no legal hold")
}

func TestAPolicyThatMisusesAFieldIsRefused(t *testing.T) {
	p := newProducts(t)
	const unknown, isPersonal = "no command of the policy has the field", "is personal data"
	for policy, want := range map[string]string{
		forbidClerks(`context.command.quantiy < -100`):                                     unknown + " context.command.quantiy",
		forbidClerks(`context.command has discont`):                                        unknown,
		forbidClerks(`context.command has is_urgent`):                                      unknown,
		forbidClerks(`context.command has title`):                                          unknown,
		forbidClerks(`context.command.quantity like "1*"`):                                 "expected String",
		forbidClerks(`context.command.discount > 10`):                                      "optional attribute",
		forbidClerks(`context.command.witness == "Ada"`):                                   "witness " + isPersonal,
		forbidClerks(`context.command has witness`):                                        isPersonal,
		forbidClerks(`context.command.lines.packer.isEmpty()`):                             "packer " + isPersonal,
		forbidClerks(`context.command.email like "*@example.org"`):                         "email " + isPersonal,
		forbidClerks(`context.command has labels`):                                         "no type for maps",
		forbidClerks(`context.command has photo`):                                          "no type for maps and bytes",
		forbidClerks(`context.command.reason == "REASON_LOST"`):                            "its values are unspecified, damaged, lost",
		forbidClerks(`"lots" != context.command.reason`):                                   `is never "lots"`,
		forbidClerks(`["lots"].contains(context.command.reason)`):                          `is never "lots"`,
		forbidClerks(`context.command.causes.containsAny(["x"])`):                          `is never "x"`,
		forbidClerks(`["x"].containsAll(context.command.causes)`):                          `is never "x"`,
		forbidClerks(`{c: context}.c.command has discount`):                                "the context as a whole",
		forbidClerks(`{c: context.command}.c has discount`):                                "context.command as a whole",
		forbidClerks(`{l: context.command.lines}.l has sku`):                               "is a message",
		forbidClerks(`context.command has earlier.earlier.earlier.earlier.earlier.serial`): "levels deep",

		`@id("step") forbid (principal, action == Action::"product.Reserve", resource)
			when { context.command.units > 1 };`: "steps of transactions",
		`@id("transaction") forbid (principal, action == Action::"product.Transfer", resource)
			when { context.command.email == "" };`: isPersonal,
	} {
		_, err := p.parse(policy)
		require.ErrorIs(t, err, event.ErrConfig, policy)
		assert.ErrorContains(t, err, want, policy)
	}

	for _, hidden := range []string{"witness", "packer", "email", "labels", "photo", "units"} {
		assert.NotContains(t, p.vocabulary.Schema(), hidden)
	}
}

func TestWithoutABodyOnlyTheTestsOfTheStreamDecide(t *testing.T) {
	p := newProducts(t)
	const isSmall = `context.command.quantity >= -100`
	const permit = `@id("rule") permit (principal is Service, action == Action::"product.Adjust", resource) `
	const forbid = permit + `; @id("no") forbid (principal, action == Action::"product.Adjust", resource) `
	for policy, wantIfNew := range map[string]bool{
		permit + `when { ` + isSmall + ` };`:                                    true,
		permit + `when { resource.exists && ` + isSmall + ` };`:                 false,
		permit + `when { resource.exists || ` + isSmall + ` };`:                 true,
		permit + `unless { !(` + isSmall + ` && resource.exists) };`:            false,
		permit + `when { if resource.exists then ` + isSmall + ` else false };`: false,
		permit + `when { if ` + isSmall + ` then false else true };`:            true,
		forbid + `when { ` + isSmall + ` };`:                                    true,
		forbid + `when { !(` + isSmall + `) || !resource.exists };`:             false,
		forbid + `unless { ` + isSmall + ` && resource.exists };`:               false,
	} {
		set := p.mustParse(policy)
		request := p.request(stranger, "Adjust", "")
		request.AnyBody = true
		assert.Equal(t, Decision{Allowed: true, Policy: "rule"}, set.Command(request), policy)
		assert.True(t, set.Possible(stranger, request.Command).Allowed, policy)

		request.Exists = false
		assert.Equal(t, wantIfNew, set.Command(request).Allowed, policy)
	}
}
