//go:build linux && (integration || full)

package growth

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// call does something through one interface, and fails the test if that does not succeed.
type call struct {
	via string
	run func(*system)
}

func via(name string, run func(*system)) []call { return []call{{via: name, run: run}} }

// expand replaces these placeholders:
//
//	{size}, {half}  the size, and half of it
//	{next}          a number that no earlier text has had
//	{once}          a number below the size that no earlier {once} has had
//	{now}           the current time
//	{dir}           a directory of this system
func (s *system) expand(text string) string {
	s.sequence++
	if strings.Contains(text, "{once}") {
		s.usedOnce++
		text = strings.ReplaceAll(text, "{once}", strconv.Itoa(s.size-s.usedOnce))
	}

	return strings.NewReplacer("{size}", strconv.Itoa(s.size), "{half}", strconv.Itoa(s.size/2), "{dir}", s.dir,
		"{next}", strconv.Itoa(s.sequence), "{now}", time.Now().UTC().Format(time.RFC3339Nano)).Replace(text)
}

// items returns a text for each number below the size. In it, {i} is that number, and {i%10} and {i/10} are the
// remainder and the quotient. {uuid} is random.
func (s *system) items(template string) []string {
	template = s.expand(template)
	items := make([]string, s.size)
	for i := range items {
		item := strings.ReplaceAll(template, "{i}", strconv.Itoa(i))
		item = strings.ReplaceAll(item, "{i%10}", strconv.Itoa(i%10))
		item = strings.ReplaceAll(item, "{uuid}", uuid.NewString())
		items[i] = strings.ReplaceAll(item, "{i/10}", strconv.Itoa(i/10))
	}

	return items
}

// get sends a query to the API, directly and through the gateway.
func get(path string) []call { return send(http.MethodGet, path, "") }

// post sends a command to the API, directly and through the gateway.
func post(path, body string) []call { return send(http.MethodPost, path, body) }

func send(method, path, body string) []call {
	to := func(s *system, role *harness.Role) {
		response := s.request(method, role.API+s.expand(path), s.expand(body), s.headers...)
		if bytes.Contains(response.Body, []byte(`"items":[]`)) {
			s.t.Fatalf("%s has no results, so it measures nothing", path)
		}
	}

	return []call{
		{via: "http", run: func(s *system) { to(s, s.core) }},
		{via: "gateway", run: func(s *system) { to(s, s.front) }},
	}
}

// inGo calls a method of the Go API, which is written like "State?id=o-1". See program/goapi.go.
func inGo(method string) []call {
	return via("go", func(s *system) { s.request(http.MethodGet, s.core.API+"/go/"+s.expand(method), "") })
}

// console requests a page as an administrator.
func console(path string) []call {
	return via("console", func(s *system) {
		s.logIn()
		response := s.request(http.MethodGet, s.front.API+"/console"+s.expand(path), "", "Cookie: "+s.cookies)
		if bytes.Contains(response.Body, []byte(`action="/console/login"`)) {
			s.t.Fatalf("%s leads to the login", path)
		}
	})
}

// cli runs the command lines in order. Their arguments are separated by spaces.
func cli(lines ...string) []call {
	return via("cli", func(s *system) {
		for _, line := range lines {
			s.runCommand(s.Settings, line)
		}
	})
}

// user runs a subcommand of "user", which needs the operations port of the role identity.
func user(line string) []call {
	return via("cli", func(s *system) { s.runCommand(s.Settings, "user "+line+" --ops-url "+s.front.Ops) })
}

// restore runs a command line on another, empty system on the same servers.
func restore(line string) []call {
	return via("cli", func(s *system) {
		empty := harness.NewSystemWithoutTopics(s.owner, s.Prefix+"copy", s.Servers, s.settings...)
		s.runCommand(empty.Settings, line)
	})
}

// importUsers imports a user for each item.
func importUsers(template string) []call {
	return via("cli", func(s *system) {
		file := filepath.Join(s.dir, "users.jsonl")
		require.NoError(s.t, os.WriteFile(file, []byte(strings.Join(s.items(template), "\n")), 0o600))
		s.runCommand(s.Settings, "user import "+file+" --ops-url "+s.front.Ops)
	})
}

// runCommand samples the memory of the command, because the peak that wait4(2) reports includes that of its parent.
func (s *system) runCommand(settings []string, line string) {
	var output harness.Output
	cmd := exec.CommandContext(s.t.Context(), harness.Binary(s.t), strings.Fields(s.expand(line))...)
	cmd.Env = append([]string{"CQRSFLOW_BY=" + harness.Operator, "HOME=" + s.dir}, settings...)
	cmd.Stdout = &output
	cmd.Stderr = &output
	require.NoError(s.t, cmd.Start())

	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.commandMemory = max(s.commandMemory, peakMemoryOf(cmd.Process.Pid))
		case err := <-ended:
			if err != nil {
				text := output.String()
				s.t.Fatalf("%s: %v\n%s", line, err, text[max(0, len(text)-2000):])
			}

			s.endedCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
			return
		}
	}
}

// command returns a line of a batch. The stream is written as AGGREGATE/ID.
func command(stream, name, data string) string {
	aggregate, id, _ := strings.Cut(stream, "/")
	return fmt.Sprintf(`{"aggregate":%q,"id":%q,"command":%q,"data":%s}`, aggregate, id, name, data)
}

// batches sends the items of each template in batches, and expects an outcome for all of them.
func batches(outcome string, templates ...string) []call {
	const maxLines = 1000
	return via("http", func(s *system) {
		for _, template := range templates {
			for lines := range slices.Chunk(s.items(template), maxLines) {
				s.sendBatch(lines, outcome, append(slices.Clip(s.headers), "Prefer: wait=60, return=minimal"))
			}
		}
	})
}

func accepted(templates ...string) []call { return batches("accepted", templates...) }
func rejected(templates ...string) []call { return batches("rejected", templates...) }

// oneBatch sends a batch of 100 equal commands, whose response has their states.
func oneBatch(line string) []call {
	return via("http", func(s *system) { s.sendBatch(slices.Repeat([]string{line}, 100), "accepted", s.headers) })
}

// inOtherTenants sends a command in each of a tenth as many other tenants as the size.
func inOtherTenants(line string) []call {
	return via("http", func(s *system) {
		for i := range s.size / 10 {
			s.sendBatch([]string{line}, "accepted", []string{"Prefer: wait=60", fmt.Sprint("Cqrs-Tenant: other-", i)})
		}
	})
}

func (s *system) sendBatch(lines []string, outcome string, headers []string) {
	response := s.request(http.MethodPost, s.core.API+"/v1/commands", strings.Join(lines, "\n"),
		append([]string{"Content-Type: application/x-ndjson"}, headers...)...)
	if count := bytes.Count(response.Body, []byte(`"outcome":"`+outcome+`"`)); count != len(lines) {
		s.t.Fatalf("%d of %d commands are %s: %.1000s", count, len(lines), outcome, response)
	}
}

// publish writes a command for each item to the topic of the orders, as any Kafka client would. All of
// them have the correlation ID "import".
func publish(stream, message, data string) []call {
	return via("kafka", func(s *system) {
		s.produce(s.Topic("order.commands"), stream, data,
			kgo.RecordHeader{Key: "ce_type", Value: []byte(message)},
			kgo.RecordHeader{Key: "ce_correlationid", Value: []byte("import")},
			kgo.RecordHeader{Key: "content-type", Value: []byte("application/json")})
	})
}

// produce writes a record for each item to a topic of another system.
func produce(topic, key, value string) []call {
	return via("kafka", func(s *system) { s.produce(topic, key, value) })
}

func (s *system) produce(topic, key, value string, headers ...kgo.RecordHeader) {
	var records []*kgo.Record
	values := s.items(value)
	for i, key := range s.items(key) {
		record := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(values[i]), Headers: headers}
		records = append(records, record)
	}

	require.NoError(s.t, s.Kafka(s.t).ProduceSync(s.t.Context(), records...).FirstErr())
}

func (s *system) createTopics(topics ...string) {
	created, err := kadm.NewClient(s.Kafka(s.t)).CreateTopics(s.t.Context(), partitions, 1, nil, topics...)
	require.NoError(s.t, err)
	require.NoError(s.t, created.Error())
}

// logIn logs in with a password.
var logIn = via("gateway", func(s *system) {
	s.request(http.MethodPost, s.front.API+"/v1/auth/login",
		fmt.Sprintf(`{"email":%q,"password":%q}`, adminEmail, adminPassword), "Authorization: ")
})

// idle does nothing for two seconds.
var idle = via("none", func(*system) { <-time.After(2 * time.Second) })

// coldStart starts the command processor without its local stores.
var coldStart = via("cli", (*system).restartCore)

// viewer is an open live query.
type viewer struct{ lastResult atomic.Pointer[string] }

// watch opens a live query for each item, through the gateway. The queries stay open until the system ends.
func watch(path string) []call {
	return via("gateway", func(s *system) {
		s.viewers = nil
		for _, path := range s.items(path) {
			s.viewers = append(s.viewers, s.openViewer(path))
		}

		s.awaitViewers("")
	})
}

func (s *system) openViewer(path string) *viewer {
	request, err := http.NewRequestWithContext(s.owner.Context(), http.MethodGet, s.front.API+path, nil)
	require.NoError(s.t, err)
	request.Header.Set("Accept", "text/event-stream")
	request.Header.Set("Authorization", "Bearer "+harness.Token)
	response, err := http.DefaultClient.Do(request)
	require.NoError(s.t, err)
	require.Equal(s.t, http.StatusOK, response.StatusCode, path)

	opened := &viewer{}
	go func() {
		defer response.Body.Close()
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if result, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				opened.lastResult.Store(&result)
			}
		}
	}()
	return opened
}

// notify annotates an order, and waits until the viewers of the last watch have seen the note.
func notify(id string) []call {
	path := "/v1/orders/" + id + "/annotate"
	return via("gateway", func(s *system) {
		note := s.expand(`"note {next}"`)
		s.request(http.MethodPost, s.front.API+s.expand(path), `{"text":`+note+`}`, s.headers...)
		s.awaitViewers(note)
	})
}

func (s *system) awaitViewers(text string) {
	poll.Eventually(s.t, harness.Timeout, "all viewers have a result", func() error {
		for i, v := range s.viewers {
			if result := v.lastResult.Load(); result == nil || !strings.Contains(*result, text) {
				return fmt.Errorf("viewer %d has no result with %s", i, text)
			}
		}

		return nil
	})
}
