package program

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestStaleGeneratedCodeIsDetected(t *testing.T) {
	text, err := os.ReadFile("../../../examples/shop/order/v1/commands.proto")
	if err != nil {
		t.Fatal(err)
	}

	for change, stale := range map[[2]string]bool{
		{"", ""}:                    false,
		{"// ", "// A comment. "}:   false,
		{"max_len: ", "max_len: 1"}: true,
		{"customer =", "buyer ="}:   true,
	} {
		err := readFile("v1/commands.proto", []byte(strings.Replace(string(text), change[0], change[1], 1)),
			map[string]string{})
		if (err != nil) != stale || stale && !strings.Contains(err.Error(), "go generate") {
			t.Errorf("after %q: %v", change, err)
		}
	}
}

func TestStaleGeneratedCodeIsReportedBeforeItsConsequences(t *testing.T) {
	text, err := os.ReadFile("../../../examples/shop/order/v1/commands.proto")
	require.NoError(t, err)

	edited := strings.Replace(string(text), "customer =", "buyer =", 1)
	schema := fstest.MapFS{"v1/commands.proto": {Data: []byte(edited)}}
	_, err = NewCatalog(Builtins{}, Entry{Err: errors.New("mark the field")}, Entry{Schema: schema})
	require.ErrorContains(t, err, "go generate")
}
