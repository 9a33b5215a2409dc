package event_test

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestParseMetadata(t *testing.T) {
	longestKey := strings.Repeat("k", maxsize.MetadataKey)
	longestValue := strings.Repeat("v", maxsize.MetadataValue)
	for text, want := range map[string]event.Metadata{
		"":                              nil,
		"channel=web":                   {"channel": "web"},
		" b = 2 , a=1 ":                 {"a": "1", "b": "2"},
		"requestId=,requestid=x":        {"requestId": "", "requestid": "x"},
		"note=a%2Cb%25 c+d=e":           {"note": "a,b% c+d=e"},
		"city=K%C3%B6ln,town=Köln":      {"city": "Köln", "town": "Köln"},
		longestKey + "=" + longestValue: {longestKey: longestValue},
	} {
		got, err := wire.ParseMetadata(text)
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("ParseMetadata(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestInvalidMetadataIsExplained(t *testing.T) {
	for text, want := range map[string]string{
		"channel":                             `"channel" is not KEY=VALUE`,
		"a=1,":                                `"" is not KEY=VALUE`,
		"=web":                                `key "" must have 1 to 32`,
		"sales channel=web":                   `key "sales channel" must have`,
		strings.Repeat("k", 33) + "=v":        "must have 1 to 32",
		"a=" + strings.Repeat("v", 129):       `"a" has 129 bytes; at most 128`,
		"a=100%":                              "write % as %25",
		"a=%00":                               "without control characters",
		"a=%0A":                               "without control characters",
		"a=%FF":                               "must be UTF-8",
		"a=1,a=2":                             `the key "a" twice`,
		"a=1,b=1,c=1,d=1,e=1,f=1,g=1,h=1,i=1": "9 pairs; at most 8",
	} {
		_, err := wire.ParseMetadata(text)
		if !errors.Is(err, event.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseMetadata(%q): got %v, want ErrInvalid with %q", text, err, want)
		}
	}
}

func TestMetadataTextIsCanonical(t *testing.T) {
	const want = "a=x%2Cb=y,b=%20%25"
	if got := (event.Metadata{"b": " %", "a": "x,b=y"}).String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The signature covers the text, so two different maps must never have the same text.
func FuzzMetadataRoundTrip(f *testing.F) {
	f.Add("a", "x,b=y")
	f.Add("a", "\u00a0 100% ")
	f.Add("a=", "")
	f.Fuzz(func(t *testing.T, key, value string) {
		want := event.Metadata{key: value, "other": "1"}
		if want.Check() != nil {
			return
		}

		got, err := wire.ParseMetadata(want.String())
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("got %#v, %v; want %#v", got, err, want)
		}
	})
}

func TestContextKeepsItsOwnCopyOfMetadata(t *testing.T) {
	first := event.Metadata{"a": "1", "b": "1"}
	parent := event.WithMetadata(t.Context(), first)
	child := event.WithMetadata(parent, event.Metadata{"b": "2"})
	first["a"] = "changed"

	if got := event.MetadataFromContext(parent).String(); got != "a=1,b=1" {
		t.Errorf("the parent has %q, want a=1,b=1", got)
	}
	if got := event.MetadataFromContext(child).String(); got != "a=1,b=2" {
		t.Errorf("the child has %q, want a=1,b=2", got)
	}
}

func TestEmptyMetadataAllocatesNothing(t *testing.T) {
	ctx := t.Context()
	allocations := testing.AllocsPerRun(100, func() {
		parsed, _ := wire.ParseMetadata("")
		m := parsed.With(event.MetadataFromContext(ctx))
		if m.Check() != nil || m.String() != "" {
			t.Error("empty metadata must be valid and have no text")
		}
	})
	if allocations != 0 {
		t.Errorf("got %v allocations, want 0", allocations)
	}
}
