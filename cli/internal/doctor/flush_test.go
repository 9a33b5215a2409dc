package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDescribeFlushing(t *testing.T) {
	const never = "9223372036854775807"
	for name, test := range map[string]struct{ events, internal, want string }{
		"all":             {"1", "1", "the brokers flush every write to the logs"},
		"none":            {never, never, "do not flush every write"},
		"only our topics": {"1", never, "can still lose data of __transaction_state"},
		"no permission":   {"1", "", "cannot be read: __transaction_state"},
	} {
		t.Run(name, func(t *testing.T) {
			values := map[string]string{"events": test.events, "__transaction_state": test.internal}
			assert.Contains(t, describeFlushing([]string{"events", "__transaction_state"}, values).Message, test.want)
		})
	}
}
