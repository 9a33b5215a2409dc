package config

import (
	"errors"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
)

// A setting whose password would be misread is rejected, and no error quotes a password.
func TestErrorsQuoteNoPassword(t *testing.T) {
	for _, variable := range []string{
		"POSTGRES_URL=postgres://u:a@hunter2@db/x",
		"POSTGRES_URL=postgres://u:1/hunter2@db/x",
		"POSTGRES_URL=postgres://db?password=a@hunter2",
		"POSTGRES_URL=POSTGRES://u:hunter2@db/x?sslmode=disable",
		"POSTGRES_URL=host=db password=hunter2",
		"POSTGRES_URL_FILE=postgres://u:hunter2@db/x",
		"POSTGRES_DIRECT_URL=postgres://u:a@hunter2@db/x",
		"SCHEMA_REGISTRY_URL=http://u:a/hunter2@registry",
		"SCHEMA_REGISTRY_URL=http://u:1/hunter2@registry",
		"SCHEMA_REGISTRY_URL=http://u:1#hunter2@registry",
		"SERVER=ftp://api/?token=hunter2",
		"KAFKA_BROKERS=u:hunter2@kafka:9092",
	} {
		t.Run(variable, func(t *testing.T) {
			_, err := Load(Input{Environ: []string{EnvPrefix + variable}})
			if !errors.Is(err, event.ErrConfig) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("want event.ErrConfig without the password, got %v", err)
			}
		})
	}

	t.Run("YAML alias", func(t *testing.T) {
		_, err := Load(Input{File: write(t, "token: *hunter2")})
		if !errors.Is(err, event.ErrConfig) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("want event.ErrConfig without the password, got %v", err)
		}
	})

	t.Run("escaped password", func(t *testing.T) {
		if _, err := Load(Input{
			Environ: []string{EnvPrefix + "POSTGRES_URL=postgres://u:a%40b%2Fc@db/x"},
		}); err != nil {
			t.Error(err)
		}
	})
}
