package documents_test

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

func described(prefix string) (out []documents.Topics) {
	for _, t := range shoptest.Types() {
		names := topology.TopicsOf(prefix, t.Name)
		out = append(out, documents.Topics{
			Type: t, Commands: names.Commands, Events: names.Events, Outcomes: names.Outcomes,
		})
	}

	return out
}

// TestAsyncAPI checks what readers of the document rely on: it has every topic with every message, and its references
// resolve.
func TestAsyncAPI(t *testing.T) {
	data, err := documents.AsyncAPI(described("mine"), nil, shopComments(t))
	if err != nil {
		t.Fatal(err)
	}

	var doc map[string]any
	if err := json.Unmarshal(data, &doc); err != nil {
		t.Fatal(err)
	}

	at := func(ref string) any {
		var v any = doc
		for part := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
			m, ok := v.(map[string]any)
			if !ok {
				return nil
			}

			v = m[part]
		}

		return v
	}
	for _, ref := range refs(doc) {
		if at(ref) == nil {
			t.Errorf("the reference %s leads nowhere", ref)
		}
	}

	channels := doc["channels"].(map[string]any)
	for _, typ := range shoptest.Types() {
		topics := topology.TopicsOf("mine", typ.Name)
		want := map[string][]string{
			topics.Commands: {},
			topics.Events:   typ.Events,
			topics.Outcomes: {"cqrsflow.v1.Outcome"},
		}
		for _, c := range typ.Commands {
			want[topics.Commands] = append(want[topics.Commands], c.Type)
		}

		for name, kind := range map[string]string{
			".commands": topics.Commands,
			".events":   topics.Events,
			".outcomes": topics.Outcomes,
		} {
			c, _ := channels[typ.Name+name].(map[string]any)
			if c == nil || c["address"] != kind {
				t.Errorf("%s%s is %v; the topic is %s", typ.Name, name, c["address"], kind)
				continue
			}

			have := slices.Sorted(maps.Keys(c["messages"].(map[string]any)))
			if diff := cmp.Diff(slices.Sorted(slices.Values(want[kind])), have); diff != "" {
				t.Errorf("messages of %s (-registered +document):\n%s", kind, diff)
			}
		}
	}
}

// TestAsyncAPIProtoFilesCompile reads an event with nothing but the document: it compiles the .proto files in it, and
// decodes an event that this program encoded.
func TestAsyncAPIProtoFilesCompile(t *testing.T) {
	data, err := documents.AsyncAPI(described(""), nil, shopComments(t))
	if err != nil {
		t.Fatal(err)
	}

	var doc struct {
		Components struct {
			Messages map[string]struct {
				Protobuf struct {
					Message string
					File    struct {
						Ref string `json:"$ref"`
					}
				} `json:"x-protobuf"`
			}
			Schemas map[string]struct {
				Format string `json:"schemaFormat"`
				File   string `json:"x-file"`
				Schema string `json:"schema"`
			}
		}
	}
	if err := json.Unmarshal(data, &doc); err != nil {
		t.Fatal(err)
	}

	files := map[string]string{}
	for _, s := range doc.Components.Schemas {
		if s.Format != "" {
			files[s.File] = s.Schema
		}
	}

	compiler := protocompile.Compiler{
		Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{
			Accessor: protocompile.SourceAccessorFromMap(files),
		}),
	}
	compiled, err := compiler.Compile(context.Background(), slices.Sorted(maps.Keys(files))...)
	if err != nil {
		t.Fatal(err)
	}

	read := map[string]protoreflect.MessageDescriptor{}
	for _, m := range doc.Components.Messages {
		file := compiled.FindFileByPath(doc.Components.Schemas[strings.TrimPrefix(m.Protobuf.File.Ref,
			documents.SchemaPrefix)].File)
		short := m.Protobuf.Message[strings.LastIndex(m.Protobuf.Message, ".")+1:]
		d := file.Messages().ByName(protoreflect.Name(short))
		if d == nil || string(d.FullName()) != m.Protobuf.Message {
			t.Errorf("%s is not in the file that it names", m.Protobuf.Message)
		}

		read[m.Protobuf.Message] = d
	}

	event := &customerv1.PurchaseRecorded{
		Order: "o-1",
		Units: 3,
		Total: &typev1.Money{Amount: "11.77", Currency: "USD"},
	}
	bytes, err := proto.Marshal(event)
	if err != nil {
		t.Fatal(err)
	}

	got := dynamicpb.NewMessage(read["customer.v1.PurchaseRecorded"])
	if err := proto.Unmarshal(bytes, got); err != nil {
		t.Fatal(err)
	}

	if a, b := protojson.Format(event), protojson.Format(got); a != b || len(got.ProtoReflect().GetUnknown()) > 0 {
		t.Errorf("the event is %s; by the document it is %s", a, b)
	}

	if text := files["order/v1/commands.proto"]; !strings.Contains(text, "// PlaceOrder creates the order.") ||
		strings.Contains(text, "validate") {
		t.Errorf("the file lacks its comments, or has rules:\n%.600s", text)
	}
}
