package otlp

import (
	"fmt"
	"net/url"
	"os"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// checkCredentials checks the variables of a signal that can contain credentials. The exporters would print a value
// that they cannot parse. Errors wrap event.ErrConfig and quote no value.
func checkCredentials(signal string) error {
	for _, prefix := range []string{"OTEL_EXPORTER_OTLP_", "OTEL_EXPORTER_OTLP_" + signal + "_"} {
		endpoint := strings.TrimSpace(os.Getenv(prefix + "ENDPOINT"))
		if err := secret.CheckUserinfo(endpoint); err != nil {
			return fmt.Errorf("%w: %sENDPOINT %w", event.ErrConfig, prefix, err)
		}

		if _, err := url.Parse(endpoint); err != nil {
			return fmt.Errorf("%w: %sENDPOINT must be a URL such as http://collector:4318", event.ErrConfig, prefix)
		}

		if !validHeaders(strings.TrimSpace(os.Getenv(prefix + "HEADERS"))) {
			return fmt.Errorf(
				"%w: %sHEADERS must be name=value pairs, separated by commas, with percent-encoded values",
				event.ErrConfig, prefix)
		}
	}

	return nil
}

func validHeaders(list string) bool {
	for pair := range strings.SplitSeq(list, ",") {
		if pair == "" {
			continue
		}

		name, value, found := strings.Cut(pair, "=")
		_, err := url.PathUnescape(value)
		if !found || err != nil || !httpguts.ValidHeaderFieldName(strings.TrimSpace(name)) {
			return false
		}
	}

	return true
}
