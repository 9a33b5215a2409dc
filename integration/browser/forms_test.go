package browser

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// formCase submits one form of the console. It runs once for each of the ways.
type formCase struct {
	// form names the template, and the form's ID or else its action, such as "user.html {{$path}}/lock".
	form string
	// name distinguishes several cases of one form.
	name string
	// run prepares new data, opens the page, calls trial.submit, and checks that the form has taken effect once.
	run func(x *trial)
}

func formCases() []formCase {
	return slices.Concat(commandCases, filterCases, operatorCases, experimentCases, accountCases)
}

// A form takes effect once and reports that, however it is submitted.
func TestForms(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set to the program of a Chromium")
	}

	var removed []string
	for _, w := range ways {
		removed = append(removed, removedConsumer(w))
	}

	t.Setenv("MAILSHOP_SUBSCRIBERS", strings.Join(removed, " "))
	s := startProgram(t, "./internal/testkit/mailshop")
	s.stop()
	t.Setenv("MAILSHOP_SUBSCRIBERS", "")
	s.run(s.command.Path)

	browser := openInZone(t, s)
	for _, c := range formCases() {
		words := regexp.MustCompile(`\{\{.*?\}\}|\.html|/console`).ReplaceAllString(c.form+" "+c.name, "")
		t.Run(strings.Join(regexp.MustCompile(`[\w-]+`).FindAllString(words, -1), "_"), func(t *testing.T) {
			for _, w := range ways {
				t.Run(string(w), func(t *testing.T) { c.run(newTrial(t, s, browser, w)) })
			}
		})
	}
}

func TestEveryFormHasACase(t *testing.T) {
	files, err := filepath.Glob("../../extras/console/internal/pages/templates/*.html")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no templates: %v", err)
	}

	var forms []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		for _, tag := range regexp.MustCompile(`<form\b[^>]*>`).FindAllString(string(source), -1) {
			form := filepath.Base(file) + " " + identify(tag)
			if slices.Contains(forms, form) {
				t.Errorf("two forms are %q; give them IDs", form)
			}
			if !slices.ContainsFunc(formCases(), func(c formCase) bool { return c.form == form }) {
				t.Errorf("the form %q has no case", form)
			}

			forms = append(forms, form)
		}
	}

	for _, c := range formCases() {
		if !slices.Contains(forms, c.form) {
			t.Errorf("the templates have no form %q", c.form)
		}
	}
}

// identify returns the ID of a form's tag, or else its action.
func identify(tag string) string {
	if id := regexp.MustCompile(` id="([^"]*)"`).FindStringSubmatch(tag); id != nil {
		return "#" + id[1]
	}

	_, action, _ := strings.Cut(tag, ` action="`)
	action, _, _ = strings.Cut(action, `"`)
	return action
}
