package inbound

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

type anyCommand = Command[proto.Message]

func noCommand[C proto.Message](context.Context, *kgo.Record) (Command[C], error) {
	return Command[C]{}, nil
}

func validSpec() Spec {
	handler := Raw[proto.Message](noCommand, &orderv1.PayOrder{}, &orderv1.ShipOrder{})
	return Spec{Name: "payments", Topic: "bank.payments", BeginAt: consumers.Start, On: handler}
}

func programWith(parts ...cqrsflow.Part) (*program.Program, error) {
	return program.New(append(parts, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status")))...)
}

func TestInvalidSpecs(t *testing.T) {
	for want, change := range map[string]func(*Spec){
		"its Name must be":       func(s *Spec) { s.Name = "bank-payments" },
		"needs another Name":     func(s *Spec) { s.Name = "history" },
		"another consumer has":   func(s *Spec) { s.Name = "payments" },
		"its Topic":              func(s *Spec) { s.Topic = "" },
		"set BeginAt":            func(s *Spec) { s.BeginAt = "" },
		"its RetryFor is 48ns":   func(s *Spec) { s.RetryFor = 48 },
		"its Timeout is 10ns":    func(s *Spec) { s.Timeout = 10 },
		"its RetryOn contains":   func(s *Spec) { s.RetryOn = []string{"not_found", "Rental Unknown"} },
		"it has no handler":      func(s *Spec) { s.On = Handler{} },
		"set On":                 func(s *Spec) { s.On = JSON[int, *orderv1.PayOrder](nil) },
		"commands of any type":   func(s *Spec) { s.On = Raw[proto.Message](noCommand) },
		"no aggregate registers": func(s *Spec) { s.On = Raw[*orderv1.Line](noCommand) },
	} {
		t.Run(want, func(t *testing.T) {
			spec := validSpec()
			spec.Name = "second"
			change(&spec)
			_, err := programWith(Part(validSpec()), Part(spec))
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want event.ErrConfig with %q", err, want)
			}
		})
	}
}

func TestOwnTopicIsRejected(t *testing.T) {
	spec := validSpec()
	spec.Topic = "cqrsflow.order.events"
	if err := spec.checkForeign("cqrsflow"); !errors.Is(err, event.ErrConfig) {
		t.Errorf("got %v, want event.ErrConfig", err)
	}
	if err := spec.checkForeign("shop"); err != nil {
		t.Errorf("got %v for the topic of another system, want nil", err)
	}
}

func TestPolicyPermitsOnlyTheDeclaredCommands(t *testing.T) {
	prog, err := programWith(Part(validSpec()))
	if err != nil {
		t.Fatal(err)
	}

	var generated policy.Source
	for _, source := range program.BuiltInPolicies(prog) {
		if source.Name == "inbound payments" {
			generated = source
		}
	}

	const want = `principal == Service::"inbound.payments", ` +
		`action in [Action::"order.v1.PayOrder", Action::"order.v1.ShipOrder"]`
	if !strings.Contains(string(generated.Text), want) {
		t.Errorf("got the policy %q, want %q", generated.Text, want)
	}
}

func TestInvalidCommands(t *testing.T) {
	pay := &orderv1.PayOrder{}
	for want, c := range map[string]struct {
		command Command[proto.Message]
		tenants bool
	}{
		"without a Body":           {command: anyCommand{Stream: "o"}},
		"return consumers.ErrSkip": {command: anyCommand{Stream: "o", Body: (*orderv1.PayOrder)(nil)}},
		"not among the commands":   {command: anyCommand{Stream: "o", Body: &orderv1.PlaceOrder{}}},
		"stream ID is empty":       {command: anyCommand{Body: pay}},
		"metadata key":             {command: anyCommand{Stream: "o", Body: pay, Metadata: event.Metadata{" ": ""}}},
		"have no tenants":          {command: anyCommand{Tenant: "acme", Stream: "o", Body: pay}},
		"has no Tenant":            {command: anyCommand{Stream: "o", Body: pay}, tenants: true},
	} {
		t.Run(want, func(t *testing.T) {
			var parts []cqrsflow.Part
			if c.tenants {
				parts = append(parts, cqrsflow.Tenants())
			}

			prog, err := programWith(parts...)
			if err != nil {
				t.Fatal(err)
			}

			commands, err := targetsOf(validSpec(), prog)
			if err != nil {
				t.Fatal(err)
			}

			_, err = commands.encode(c.command)
			if !errors.Is(err, event.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want event.ErrInvalid with %q", err, want)
			}
		})
	}
}

func TestDecoding(t *testing.T) {
	type payCommand = Command[*orderv1.PayOrder]
	fromJSON := JSON(func(_ context.Context, _ *kgo.Record, value struct{ SKU string }) (payCommand, error) {
		return payCommand{ID: value.SKU}, nil
	})
	fromProto := Protobuf(func(_ context.Context, _ *kgo.Record, value *orderv1.Line) (payCommand, error) {
		return payCommand{ID: value.Sku}, nil
	})
	line, _ := proto.Marshal(&orderv1.Line{Sku: "cd"})
	for name, c := range map[string]struct {
		handler Handler
		value   []byte
		wantID  string
		wantErr error
	}{
		"JSON":             {handler: fromJSON, value: []byte(`{"sku": "cd", "new": 1}`), wantID: "cd"},
		"invalid JSON":     {handler: fromJSON, value: []byte(`{"sku": 1}`), wantErr: event.ErrMalformed},
		"JSON null":        {handler: fromJSON, value: []byte(`null`), wantErr: event.ErrMalformed},
		"ambiguous JSON":   {handler: fromJSON, value: []byte(`{"sku":"a","SKU":"b"}`), wantErr: event.ErrMalformed},
		"a renamed member": {handler: fromJSON, value: []byte(`{"article":"cd"}`), wantErr: event.ErrMalformed},
		"a null member":    {handler: fromJSON, value: []byte(`{"sku":null}`), wantErr: event.ErrMalformed},
		"protobuf":         {handler: fromProto, value: line, wantID: "cd"},
		"invalid protobuf": {handler: fromProto, value: []byte{0}, wantErr: event.ErrMalformed},
		"a tombstone":      {handler: fromProto, wantErr: event.ErrMalformed},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := c.handler.handle(t.Context(), &kgo.Record{Value: c.value})
			if got.ID != c.wantID || !errors.Is(err, c.wantErr) {
				t.Errorf("got %q, %v, want %q, %v", got.ID, err, c.wantID, c.wantErr)
			}
		})
	}
}
