package pg

import (
	"errors"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestConfigQuotesNoPassword(t *testing.T) {
	for url, want := range map[string]string{
		"postgres://u:a@hunter2@db/x":                    "%40",
		"postgres://db/x&password=hunter2":               "%40",
		"postgres://db/x?password=a&hunter2":             "%40",
		"host=db password=a hunter2":                     "%40",
		"postgres://u:a@hunter2@db/x?connect_timeout=no": "invalid connect_timeout",
	} {
		t.Run(url, func(t *testing.T) {
			_, err := Database{URL: url}.Config()
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Fatalf("want event.ErrConfig with %q, got %v", want, err)
			}
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("the error quotes the password: %v", err)
			}
		})
	}
}
