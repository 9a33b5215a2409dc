package cqrsflow

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/config"
)

// settingsWithoutField explains, by the prefix of their keys, why some settings have no field in Config.
var settingsWithoutField = map[string]string{
	"kafka.tls.":  "Config.Kafka takes kgo.DialTLSConfig",
	"kafka.sasl.": "Config.Kafka takes kgo.SASL",
	"log.":        "Config.Logger replaces the logger",
	"http.addr":   "the application serves the App's handler",
	"http.tls.":   "the application serves the App's handler",
	"server":      "only client commands use it",
	"ops.url":     "only client commands use it",
	"by":          "only client commands use it",
	"user_token":  "only client commands use it",
	"migrate.":    "the operator decides them for each deployment, in the environment of App.Migrate",
}

// fieldsByKey adds the fields of a struct and of its nested structs to fields, by the key of their setting.
func fieldsByKey(typ reflect.Type, fields map[string]string) {
	for field := range typ.Fields() {
		if key := field.Tag.Get("key"); key != "" {
			fields[key] = typ.Name() + "." + field.Name
		} else if field.Type.Kind() == reflect.Struct {
			fieldsByKey(field.Type, fields)
		}
	}
}

// Every core setting can be set from Go, and every field is a setting, because it would have no effect otherwise.
func TestConfigMatchesSettings(t *testing.T) {
	fields := map[string]string{}
	fieldsByKey(reflect.TypeFor[Config](), fields)

	for _, setting := range config.Core.Settings {
		_, covered := fields[setting.Key]
		delete(fields, setting.Key)
		for prefix := range settingsWithoutField {
			covered = covered || strings.HasPrefix(setting.Key, prefix)
		}

		if !covered {
			t.Errorf("the setting %s has no field in Config; add one, or list it in settingsWithoutField", setting.Key)
		}
	}

	for key, field := range fields {
		t.Errorf("%s: there is no setting %s", field, key)
	}
}

func TestConfigFieldsAreLoaded(t *testing.T) {
	settings, err := loadSettings(Config{
		Replication:      -1,
		CommandRetention: -time.Second,
		SchemaRegistry:   SchemaRegistryConfig{URL: "http://registry:8081", IDLocation: "body"},
		Processor:        ProcessorConfig{Reject: []string{"order/o-1", "order/3@17"}},
	}, config.Core, false)
	if err != nil {
		t.Fatal(err)
	}

	got := []any{
		settings.Topology.Replication, settings.Topology.CommandRetention, settings.Schemas.ID,
		settings.Processor.Reject,
	}
	want := []any{-1, -time.Second, "body", []string{"order/o-1", "order/3@17"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
