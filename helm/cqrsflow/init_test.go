package cqrsflow_test

import (
	"fmt"
	"strings"
	"testing"
	"text/template"
)

// The values that `cqrsflow init` writes are enough to install the chart.
func TestValuesOfInit(t *testing.T) {
	var values strings.Builder
	if err := template.Must(template.ParseFiles("../../cmd/cqrsflow/internal/scaffold/template/values.yaml.tmpl")).
		Execute(&values, map[string]string{"Name": "helpdesk"}); err != nil {
		t.Fatal(err)
	}

	rendered, err := texts(t, values.String())
	if err != nil {
		t.Fatal(err)
	}

	if all := fmt.Sprint(rendered); !strings.Contains(all, "prefix: helpdesk") ||
		strings.Contains(all, "elasticsearch:") {
		t.Errorf("the prefix is missing, or there is a setting of a feature that the program lacks:\n%s", all)
	}
}
