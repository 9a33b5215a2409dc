package cqrsflow

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Parts are often package variables, so a mistake in one must not panic before New can report it.
func TestBadSpecIsReported(t *testing.T) {
	part := Aggregate(decider.New[*descriptorpb.FileOptions]("Ticket"), List("closed"))
	if _, err := New(Config{}, part); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), `aggregate "Ticket"`) {
		t.Error(err)
	}
}

// A program that imports cqrsflow serves no profiles by accident, and can have proto files of any name but ours.
func TestImportLeavesGlobalsAlone(t *testing.T) {
	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, "/debug/pprof/",
		nil)); pattern != "" {
		t.Errorf("http.DefaultServeMux has %s", pattern)
	}

	ours := 0
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		options, _ := f.Options().(*descriptorpb.FileOptions)
		if strings.HasPrefix(options.GetGoPackage(), "github.com/cqrsflow/cqrsflow/schemas/") {
			ours++
			if !strings.HasPrefix(f.Path(), "cqrsflow/") || !strings.HasPrefix(string(f.Package()), "cqrsflow.") {
				t.Errorf("the file %s, of package %s, could clash with one of the program", f.Path(), f.Package())
			}
		}

		return true
	})
	if ours == 0 {
		t.Error("none of our proto files is registered")
	}
}

// Each field of Config is a setting, or it would have no effect.
func TestConfigHasSettings(t *testing.T) {
	for _, typ := range []reflect.Type{reflect.TypeFor[Config](), reflect.TypeFor[ProcessorConfig]()} {
		for f := range typ.Fields() {
			if key := f.Tag.Get("key"); key != "" &&
				!slices.ContainsFunc(config.Core.Settings, func(d config.Setting) bool {
					return d.Key == key
				}) {
				t.Errorf("%s: there is no setting %s", f.Name, key)
			}
		}
	}
}
