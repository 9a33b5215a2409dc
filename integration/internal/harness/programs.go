package harness

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// RequirePrograms skips the test under -short, and if one of the programs is not on the PATH. If CQRSFLOW_INTEGRATION
// is "require", a missing program fails the test instead.
func RequirePrograms(t testing.TB, names ...string) {
	t.Helper()
	testmode.RequireServers(t)
	testmode.RequirePrograms(t, names...)
}

// CreateRestrictedUser creates a PostgreSQL user for the database at adminURL and returns the user's URL. The user
// has only CONNECT and the given privileges on that database.
func CreateRestrictedUser(t testing.TB, adminURL string, privileges ...string) string {
	t.Helper()
	parsed, err := url.Parse(adminURL)
	if err != nil {
		t.Fatal(err)
	}

	name := strings.TrimPrefix(parsed.Path, "/")
	granted := strings.Join(append(privileges, "CONNECT"), ", ")
	Exec(t, adminURL, fmt.Sprintf(`CREATE ROLE %[1]s_guest LOGIN PASSWORD 'guest';
		REVOKE ALL ON DATABASE %[1]s FROM PUBLIC;
		GRANT %[2]s ON DATABASE %[1]s TO %[1]s_guest`, name, granted))
	parsed.User = url.UserPassword(name+"_guest", "guest")
	return parsed.String()
}

// pgBouncerConfig is the format of pgbouncer.ini. With server_round_robin, consecutive transactions are sure to get
// different sessions.
const pgBouncerConfig = `[databases]
* = host=%s port=%s
[pgbouncer]
listen_addr = %s
listen_port = %s
unix_socket_dir =
pool_mode = transaction
server_round_robin = 1
server_login_retry = 1
auth_type = scram-sha-256
auth_file = %s/users
`

// PgBouncer runs PgBouncer in transaction mode in front of serverURL, and returns the URL that connects through
// it. If PgBouncer is not installed, the test is skipped, or fails if CQRSFLOW_INTEGRATION=require.
func PgBouncer(t testing.TB, serverURL string) string {
	t.Helper()
	onPath, _ := exec.LookPath("pgbouncer")
	program := cmp.Or(onPath, "/usr/sbin/pgbouncer")
	RequirePrograms(t, program)

	parsed, err := url.Parse(serverURL)
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	addr := FreeAddr(t)
	host, port, _ := net.SplitHostPort(addr)
	password, _ := parsed.User.Password()
	ini := fmt.Sprintf(pgBouncerConfig, parsed.Hostname(), parsed.Port(), host, port, dir)
	for name, text := range map[string]string{
		"pgbouncer.ini": ini,
		"users":         fmt.Sprintf("%q %q\n", parsed.User.Username(), password),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	args := []string{filepath.Join(dir, "pgbouncer.ini")}
	if os.Geteuid() == 0 { // PgBouncer does not run as root
		chmod := exec.CommandContext(t.Context(), "chmod", "-R", "a+rX", filepath.Dir(dir))
		if out, err := chmod.CombinedOutput(); err != nil {
			t.Fatal(err, string(out))
		}

		args = append([]string{"-u", "nobody"}, args...)
	}

	isListening := func() error {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		if err != nil {
			return err
		}

		return conn.Close()
	}
	RunExternalServer(t, isListening, program, args...)
	parsed.Host = addr
	return parsed.String()
}

// ServerScript returns the path of a script that runs a server. The script is in the directory that CQRSFLOW_SERVERS
// names. If that variable is not set, the test is skipped.
func ServerScript(t testing.TB, name string) string {
	t.Helper()
	folder := os.Getenv("CQRSFLOW_SERVERS")
	if folder == "" {
		t.Skipf(
			"CQRSFLOW_SERVERS is not set: set it to a directory with %s, a script that runs the server on a "+
				"given port", name)
	}

	return filepath.Join(folder, name)
}

// RunExternalServer runs a server that is not cqrsflow until the test ends, and waits until ready returns nil.
func RunExternalServer(t testing.TB, ready func() error, program string, args ...string) {
	t.Helper()
	var output Output
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = 20 * time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // an error is expected, because the server is terminated
		close(ended)
	}()
	t.Cleanup(func() {
		<-ended
		if t.Failed() {
			const tailBytes = 4000
			text := output.String()
			t.Logf("the end of the output of %s:\n%s", program, text[max(0, len(text)-tailBytes):])
		}
	})
	poll.Eventually(t, 5*time.Minute, program+" is ready", func() error {
		select {
		case <-ended:
			t.Fatalf("%s has ended: %s", program, cmd.ProcessState)
		default:
		}

		return ready()
	})
}

// File writes the text to a new temporary file and returns the file's path.
func File(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	return path
}
