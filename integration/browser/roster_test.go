package browser

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
)

// school starts the example and waits until it responds. The example runs until the returned function is called.
func school(t *testing.T, dir string) (stop func()) {
	t.Helper()
	c := exec.Command(filepath.Join(dir, "school"))
	c.Dir, c.Env = dir, environ()
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	stop = func() {
		if c.ProcessState == nil {
			_ = c.Process.Signal(syscall.SIGTERM)
			if err := c.Wait(); err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(stop)
	curl(t, "courses", "--retry", "60", "--retry-delay", "1", "--retry-all-errors")
	return stop
}

func curl(t *testing.T, path string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "curl",
		append(args, "-sSf", "-u", "admin@acme:", "localhost:8000/v1/"+path)...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", path, err, out)
	}
}

// Two browsers show the school's roster. Each browser sees the changes of the other, also after a restart of the
// service.
func TestLiveRoster(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set")
	}

	dir := t.TempDir()
	build(t, "./examples/school/cmd/school", dir)
	stop := school(t, dir)
	curl(t, "courses/go/open", "--json", `{"title": "Go", "capacity": 9}`)
	browser := func(name string) *tab {
		id := strings.ToLower(name)
		curl(t, "students/"+id+"/register", "--json", `{"name": "`+name+`", "email": "`+id+`@example.org"}`)
		b := open(t, &system{})
		// The first URL provides the name that the page would otherwise prompt for. The browser then remembers the
		// name.
		b.do(chromedp.Navigate("http://"+id+"%40acme:x@localhost:8000/roster.html"),
			chromedp.Navigate("http://localhost:8000/roster.html"))
		return b
	}
	ada, bob := browser("Ada"), browser("Bob")
	both := func(names string) {
		t.Helper()
		for _, b := range []*tab{ada, bob} {
			b.until(`[...document.querySelectorAll("li")].map((li) => li.textContent).join() === "` + names + `"`)
		}
	}
	ada.do(chromedp.Click(chromedp.CSS("#enrol")))
	both("Ada")
	bob.do(chromedp.Click(chromedp.CSS("#enrol")))
	both("Ada,Bob")
	stop()
	bob.until(`document.body.innerText.includes("Not connected")`)
	school(t, dir)
	ada.do(chromedp.Click(chromedp.CSS("#withdraw")))
	both("Bob")
}
