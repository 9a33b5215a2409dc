package config

import (
	"reflect"
	"testing"
)

func TestFlags(t *testing.T) {
	f := Core.NewFlags([]string{"Kafka", "Postgres"}, "kafka.tls.ca_file")
	v := reflect.ValueOf(f.Struct).Elem()
	names := map[string]int{}
	for i := range v.NumField() {
		names[v.Type().Field(i).Tag.Get("name")] = i
	}

	for _, n := range []string{
		"config", "kafka-brokers", "kafka-sasl-password-file", "postgres-url",
		"postgres-url-file",
	} {
		if _, ok := names[n]; !ok {
			t.Errorf("no flag --%s", n)
		}
	}

	for _, n := range []string{"kafka-sasl-password", "kafka-tls-ca-file", "http"} {
		if _, ok := names[n]; ok {
			t.Errorf("there is a flag --%s", n)
		}
	}

	brokers, file := "a:1", "x.yaml"
	v.Field(names["kafka-brokers"]).Set(reflect.ValueOf(&brokers))
	v.Field(names["config"]).Set(reflect.ValueOf(&file))
	on := true
	v.Field(names["kafka-tls-enabled"]).Set(reflect.ValueOf(&on))
	flags, config := f.Given()
	if config != file || len(flags) != 2 || flags["kafka-tls-enabled"] != "true" || flags["kafka-brokers"] != brokers {
		t.Errorf("given: %v, %q", flags, config)
	}
}
