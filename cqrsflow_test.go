package cqrsflow

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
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

func TestZeroPartIsReported(t *testing.T) {
	_, err := New(Config{}, Tenants(), Part{})
	if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "part 2 is the zero cqrsflow.Part") {
		t.Errorf("got %v, want an error about the zero part", err)
	}
}

func TestConflictingProjectionFieldsAreReported(t *testing.T) {
	apply := func(context.Context, pgx.Tx, *projection.Batch) error { return nil }
	for want, spec := range map[string]projection.Spec{
		"both On and Apply": {Name: "notes", On: []projection.Handler{{}}, Apply: apply},
		"which need Apply":  {Name: "notes", On: []projection.Handler{{}}, Outcomes: true},
	} {
		_, err := New(Config{}, projection.Part(spec))
		if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
