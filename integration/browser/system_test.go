package browser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const password = "only for this test"

// system is a running `cqrsflow dev`.
type system struct {
	t       *testing.T
	command *exec.Cmd
	// url has a name instead of an address, because browsers keep the console's cookies for localhost.
	url, token, data string
}

func build(t *testing.T, pkg, dir string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../..", "-o", dir, pkg).
		CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// environ returns the environment without this test's CQRSFLOW_ variables, which the program would reject.
func environ() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CQRSFLOW_") })
}

// start builds the sample shop and runs it until the test ends.
func start(t *testing.T) *system {
	t.Helper()
	return startProgram(t, "./cmd/cqrsflow")
}

// startProgram is like start for another main package, or with additional flags.
func startProgram(t *testing.T, pkg string, flags ...string) *system {
	t.Helper()
	dir := t.TempDir()
	program := filepath.Join(dir, filepath.Base(pkg))
	build(t, pkg, dir)
	s := &system{t: t, data: filepath.Join(dir, "data")}
	t.Cleanup(s.stop)
	s.run(program, flags...)
	return s
}

// run starts the program on the system's data, and waits until it is ready.
func (s *system) run(program string, flags ...string) {
	t := s.t
	t.Helper()
	s.command = exec.Command(program, "dev", "--data", s.data, "--http", "127.0.0.1:0", "--ops", "127.0.0.1:0",
		"--kafka", "127.0.0.1:0")
	s.command.Args = append(s.command.Args, flags...)
	s.command.Env = append(environ(), "CQRSFLOW_DEV_PASSWORD="+password)
	out, err := s.command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	s.command.Stderr = t.Output()
	if err := s.command.Start(); err != nil {
		t.Fatal(err)
	}

	for text, b := "", make([]byte, 4096); !strings.Contains(text, "Ctrl-C stops"); {
		n, err := out.Read(b)
		if err != nil {
			t.Fatalf("dev ended: %v\n%s", err, text)
		}

		text += string(b[:n])
	}

	go func() { _, _ = io.Copy(io.Discard, out) }() // ends with the process
	var file struct{ Server, Token string }
	b, err := os.ReadFile(filepath.Join(s.data, "dev.json"))
	if err == nil {
		err = json.Unmarshal(b, &file)
	}
	if err != nil {
		t.Fatal(err)
	}

	s.url = strings.Replace(file.Server, "127.0.0.1", "localhost", 1)
	s.token = file.Token
}

// stop ends the program. It can be called repeatedly.
func (s *system) stop() {
	if s.command.Process != nil && s.command.ProcessState == nil {
		_ = s.command.Process.Signal(syscall.SIGTERM)
		_ = s.command.Wait() // its exit code does not matter here
	}
}

// send sends a command, and waits until queries show its result.
func (s *system) send(path, body string, want int) {
	s.t.Helper()
	s.request(http.MethodPost, path, body, s.token, want)
}

// request sends a request to a path below /v1/, and returns the body of the response. The token may be empty.
func (s *system) request(method, path, body, token string, want int) string {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+"/v1/"+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}

	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}

	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Cqrs-Wait-For", "sql, history")
	r.Header.Set("Cqrs-By", "test")
	resp, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != want {
		s.t.Fatalf("%s: %s\n%s", path, resp.Status, text)
	}

	return string(text)
}

// report compares the variants of orders, and returns the URL of the page.
func (s *system) report() string {
	s.t.Helper()
	path := filepath.Join(s.t.TempDir(), "report.html")
	c := exec.CommandContext(s.t.Context(), s.command.Path, "compare", "order", "--data", s.data, "--html", path)
	c.Env = s.command.Env
	if out, err := c.CombinedOutput(); err != nil {
		s.t.Fatalf("compare: %v\n%s", err, out)
	}

	return "file://" + path
}

const line = `{"sku":"cd-1","name":"Kind of Blue","quantity":2,"price":{"amount":"11.77","currency":"USD"}}`

// fill sends enough commands that every page has something to show.
func (s *system) fill() {
	s.t.Helper()
	for i, status := range []string{"placed", "paid", "shipped", "cancelled"} {
		id := fmt.Sprintf("orders/o-%d/", i+1)
		s.send(id+"place", fmt.Sprintf(`{"customer":"c-%d","lines":[%s],"notes":"ring twice"}`, i%2, line), 200)
		switch status {
		case "paid", "shipped":
			s.send(id+"ship", "{}", 409)
			s.send(id+"pay", "{}", 200)
		case "cancelled":
			s.send(id+"cancel", "{}", 200)
		}

		if status == "shipped" {
			s.send(id+"ship", "{}", 200)
		}
	}

	s.send("experiments/shipping/define",
		`{"plan":{"hypothesis":"A fee for shipping below 25 dollars brings more revenue per customer.","aggregate":"order","unit":"customer",
		"control":"v1","candidate":"v2","primary":{"name":"revenue","kind":"mean","event":"order.v1.OrderPaid","field":"total.amount"}}}`, 200)
	s.send("experiments/shipping/start", "{}", 200)
	var long bytes.Buffer // a stream that is longer than a screen
	for i := range 60 {
		fmt.Fprintf(&long,
			`{"aggregate":"order","id":"o-1","command":"add-line","data":{"sku":"x-%d","quantity":1,"price":{"amount":"1.00","currency":"USD"}}}`+"\n", i)
		fmt.Fprintf(&long, `{"aggregate":"order","id":"o-1","command":"remove-line","data":{"sku":"x-%d"}}`+"\n", i)
	}

	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.url+"/v1/commands", &long)
	if err != nil {
		s.t.Fatal(err)
	}

	r.Header.Set("Authorization", "Bearer "+s.token)
	r.Header.Set("Content-Type", "application/x-ndjson")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if bytes.Count(text, []byte(`"accepted"`)) != 120 {
		s.t.Fatalf("%s\n%s", resp.Status, text)
	}

	s.send("orders/o-1/annotate", `{"text":"the last one"}`, 200)
}
