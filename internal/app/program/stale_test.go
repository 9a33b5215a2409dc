package program

import (
	"os"
	"strings"
	"testing"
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
