package cqrsflow_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"text/template"
)

// valuesOfInit returns the values that `cqrsflow init` writes for a module.
func valuesOfInit(t *testing.T, name string) string {
	t.Helper()
	var values strings.Builder
	if err := template.Must(template.ParseFiles("../../cmd/cqrsflow/internal/scaffold/template/values.yaml.tmpl")).
		Execute(&values, map[string]string{"Name": name}); err != nil {
		t.Fatal(err)
	}

	return values.String()
}

// The values that `cqrsflow init` writes are enough to install the chart, once its user has chosen the backups.
func TestValuesOfInit(t *testing.T) {
	rendered, err := texts(t, valuesOfInit(t, "helpdesk"), withBackup)
	if err != nil {
		t.Fatal(err)
	}

	if all := fmt.Sprint(rendered); !strings.Contains(all, "prefix: helpdesk") ||
		strings.Contains(all, "elasticsearch:") {
		t.Errorf("the prefix is missing, or there is a setting of a feature that the program lacks:\n%s", all)
	}
}

// The tutorial creates each Secret that its values need, and runs commands only in Deployments that exist.
func TestValuesOfTheTutorial(t *testing.T) {
	for module, file := range map[string]string{"boxoffice": "deployment.md", "cdnow": "pipeline.md"} {
		t.Run(module, func(t *testing.T) { checkTutorial(t, module, file) })
	}
}

func checkTutorial(t *testing.T, module, file string) {
	text, err := os.ReadFile("../../docs/tutorial/" + file)
	if err != nil {
		t.Fatal(err)
	}

	page := string(text)
	_, values, _ := strings.Cut(page, "```yaml\n")
	values, _, _ = strings.Cut(values, "```")
	rendered, err := texts(t, valuesOfInit(t, module), values)
	if err != nil {
		t.Fatal(err)
	}

	all := fmt.Sprint(rendered)
	for _, secret := range regexp.MustCompile(`(?i)secret: (`+module+`-[\w-]+)`).
		FindAllStringSubmatch(valuesOfInit(t, module)+values, -1) {
		if !strings.Contains(page, "create secret generic "+secret[1]+" ") {
			t.Errorf("the tutorial does not create the Secret %s", secret[1])
		}
	}

	for _, name := range regexp.MustCompile(`(?:secret generic |deploy/)([\w-]+)`).FindAllStringSubmatch(page, -1) {
		if !regexp.MustCompile(`(?i)name: "?` + name[1] + `\b`).MatchString(all) {
			t.Errorf("the tutorial names %s, but the manifests do not", name[1])
		}
	}
}
