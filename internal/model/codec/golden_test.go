package codec_test

import (
	"bytes"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/testing/protocmp"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

var update = flag.Bool("update", false,
	"rewrite the golden files; anything that is already in a log must remain readable")

const goldenDir = "testdata/golden"

// golden returns the content of the file, after rewriting it if -update is set.
func golden(t *testing.T, name string, current []byte) []byte {
	t.Helper()
	path := filepath.Join(goldenDir, name)
	if *update {
		if err := os.WriteFile(path, current, 0o644); err != nil {
			t.Fatal(err)
		}
	}

	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	return content
}

// TestGolden checks that the bytes of every message, as logs contain them today, keep their meaning.
func TestGolden(t *testing.T) {
	for _, want := range samples() {
		name := string(want.ProtoReflect().Descriptor().FullName())
		t.Run(name, func(t *testing.T) {
			data, err := codec.Marshal(want)
			if err != nil {
				t.Fatal(err)
			}

			bin := golden(t, name+".bin", data)
			if diff := cmp.Diff(bin, data); diff != "" {
				t.Errorf("the bytes have changed (-golden +now):\n%s", diff)
			}

			got := want.ProtoReflect().New().Interface()
			if err := codec.Unmarshal(codec.ContentTypeProtobuf, bin, got); err != nil {
				t.Fatal(err)
			}

			if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
				t.Errorf("the golden bytes mean something else (-want +got):\n%s", diff)
			}

			text, err := codec.JSON(want)
			if err != nil {
				t.Fatal(err)
			}

			json := golden(t, name+".json", append(text, '\n'))
			if diff := cmp.Diff(string(json), string(text)+"\n"); diff != "" {
				t.Errorf("the JSON has changed (-golden +now):\n%s", diff)
			}
			if hasEnum(want.ProtoReflect().Descriptor()) {
				return // enum values are words, which is not protobuf JSON
			}

			if err := codec.Unmarshal(codec.ContentTypeJSON, json, got); err != nil {
				t.Fatal(err)
			}

			if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
				t.Errorf("the golden JSON means something else (-want +got):\n%s", diff)
			}
		})
	}
}

// TestGoldenBefore checks that events from before a field was added can still be read, and that events without the new
// field are still encoded in the same way.
func TestGoldenBefore(t *testing.T) {
	for name, want := range map[string]proto.Message{
		"order.v1.OrderPaid": &orderv1.OrderPaid{
			Customer: "customer-17",
			Total:    usd("23.54"),
			Units:    2,
			PaidAt:   minutes(4),
		},
	} {
		bin, err := os.ReadFile(filepath.Join(goldenDir, "before", name+".bin"))
		if err != nil {
			t.Fatal(err)
		}

		got, err := shoptest.Codec(shoptest.Order).Events.DecodeAt(name, codec.ContentTypeProtobuf, bin, time.Time{})
		if err != nil {
			t.Fatal(err)
		}

		if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
			t.Errorf("%s means something else (-want +got):\n%s", name, diff)
		}

		if now, err := codec.Marshal(want); err != nil || !bytes.Equal(now, bin) {
			t.Errorf("%s is encoded as %x, %v; it was %x", name, now, err, bin)
		}
	}
}

func hasEnum(d protoreflect.MessageDescriptor) bool {
	for i := range d.Fields().Len() {
		if d.Fields().Get(i).Enum() != nil {
			return true
		}
	}

	return false
}

// TestGoldenEvents checks that old events are read as current ones.
func TestGoldenEvents(t *testing.T) {
	upcast := map[string]proto.Message{
		"order.v1.OrderAnnotated": &orderv2.OrderAnnotated{
			Note: &orderv2.Note{Text: "ring\ttwice", NotedAt: minutes(7)},
		},
	}
	want := map[string]proto.Message{}
	for _, m := range samples() {
		want[string(m.ProtoReflect().Descriptor().FullName())] = m
	}

	maps.Copy(want, upcast)

	for _, typ := range append(shipped(), shoptest.Account) {
		registry := shoptest.Codec(typ).Events
		for _, name := range registry.Types() {
			for ext, contentType := range map[string]string{
				".bin":  codec.ContentTypeProtobuf,
				".json": codec.ContentTypeJSON,
			} {
				data, err := os.ReadFile(filepath.Join(goldenDir, name+ext))
				if err != nil {
					t.Fatal(err)
				}

				got, err := registry.DecodeAt(name, contentType, data, time.Time{})
				if err != nil {
					t.Fatalf("%s%s: %v", name, ext, err)
				}

				if diff := cmp.Diff(want[name], got, protocmp.Transform()); diff != "" {
					t.Errorf("%s%s (-want +got):\n%s", name, ext, diff)
				}
			}
		}
	}
}

// TestSamplesAreComplete checks that every message and field is in the golden files.
func TestSamplesAreComplete(t *testing.T) {
	seen := map[protoreflect.FullName]bool{}
	for _, m := range samples() {
		d := m.ProtoReflect().Descriptor()
		seen[d.FullName()] = true
		for i := range d.Fields().Len() {
			if field := d.Fields().Get(i); !m.ProtoReflect().Has(field) {
				t.Errorf("the sample of %s does not set %s", d.FullName(), field.Name())
			}
		}
	}

	files := 0
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		goPackage := file.Options().ProtoReflect().Get(file.Options().ProtoReflect().Descriptor().Fields().
			ByName("go_package")).String()
		// see user/schemas_test.go
		if !strings.HasPrefix(goPackage, "github.com/cqrsflow/cqrsflow/schemas/") ||
			strings.HasPrefix(string(file.Package()), "cqrsflow.accounts.") {
			return true
		}

		files++
		for i := range file.Messages().Len() {
			if name := file.Messages().Get(i).FullName(); !seen[name] {
				t.Errorf("there is no sample of %s", name)
			}
		}

		return true
	})
	if files == 0 {
		t.Error("no schemas are registered")
	}
}
