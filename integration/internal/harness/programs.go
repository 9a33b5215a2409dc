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
)

// CreateRestrictedUser creates a user who may only connect to the database of an administrator's URL, and has the
// privileges on it, and returns their URL.
func CreateRestrictedUser(t testing.TB, admin string, privileges ...string) string {
	t.Helper()
	u, err := url.Parse(admin)
	if err != nil {
		t.Fatal(err)
	}

	name := strings.TrimPrefix(u.Path, "/")
	Exec(t, admin,
		fmt.Sprintf("CREATE ROLE %[1]s_guest LOGIN PASSWORD 'guest'; REVOKE ALL ON DATABASE %[1]s FROM PUBLIC; "+
			"GRANT %[2]s ON DATABASE %[1]s TO %[1]s_guest",
			name, strings.Join(append(privileges, "CONNECT"), ", ")))
	u.User = url.UserPassword(name+"_guest", "guest")
	return u.String()
}

// PgBouncer runs one in front of a URL, pooling by transaction, and returns the URL that leads through it. Without the
// program, the test is skipped, or fails if CQRSFLOW_INTEGRATION=require.
func PgBouncer(t testing.TB, server string) string {
	t.Helper()
	onPath, _ := exec.LookPath("pgbouncer")
	program, err := exec.LookPath(cmp.Or(onPath, "/usr/sbin/pgbouncer"))
	if err != nil && os.Getenv("CQRSFLOW_INTEGRATION") == "require" {
		t.Fatal("CQRSFLOW_INTEGRATION=require, but there is no pgbouncer")
	} else if err != nil {
		t.Skip("there is no pgbouncer")
	}

	u, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}

	dir, addr := t.TempDir(), FreeAddr(t)
	host, port, _ := net.SplitHostPort(addr)
	password, _ := u.User.Password()
	// With server_round_robin, consecutive transactions are sure to get different sessions.
	ini := fmt.Sprintf("[databases]\n* = host=%s port=%s\n[pgbouncer]\nlisten_addr = %s\nlisten_port = "+
		"%s\nunix_socket_dir =\npool_mode = transaction\n"+
		"server_round_robin = 1\nserver_login_retry = 1\nauth_type = scram-sha-256\nauth_file = %s/users\n",
		u.Hostname(), u.Port(), host, port, dir)
	for name, text := range map[string]string{
		"pgbouncer.ini": ini,
		"users":         fmt.Sprintf("%q %q\n", u.User.Username(), password),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	args := []string{filepath.Join(dir, "pgbouncer.ini")}
	if os.Geteuid() == 0 { // it refuses to run as root
		if out, err := exec.CommandContext(t.Context(), "chmod", "-R", "a+rX", filepath.Dir(dir)).
			CombinedOutput(); err != nil {
			t.Fatal(err, string(out))
		}

		args = append([]string{"-u", "nobody"}, args...)
	}

	RunExternalServer(t, func() error {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		if err != nil {
			return err
		}

		return conn.Close()
	}, program, args...)
	u.Host = addr
	return u.String()
}

// ServerScript returns the path of a script that runs a server, in the folder that CQRSFLOW_SERVERS names. Without
// that, the test is skipped.
func ServerScript(t testing.TB, name string) string {
	t.Helper()
	folder := os.Getenv("CQRSFLOW_SERVERS")
	if folder == "" {
		t.Skipf("CQRSFLOW_SERVERS is not set: it names a folder with %s, which runs that server on the port that it "+
			"is given", name)
	}

	return filepath.Join(folder, name)
}

// RunExternalServer runs a server that is not cqrsflow until the test ends, and waits until ready returns nil.
func RunExternalServer(t testing.TB, ready func() error, program string, args ...string) {
	t.Helper()
	var said Output
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdout = &said
	cmd.Stderr = &said
	cmd.WaitDelay = 20 * time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // it is killed
		close(ended)
	}()
	t.Cleanup(func() {
		<-ended
		if t.Failed() {
			text := said.String()
			t.Logf("the end of the output of %s:\n%s", program, text[max(0, len(text)-4000):])
		}
	})
	Eventually(t, 5*time.Minute, program+" is ready", func() error {
		select {
		case <-ended:
			t.Fatalf("%s has ended: %s", program, cmd.ProcessState)
		default:
		}

		return ready()
	})
}

// File returns the path of a new file with the text.
func File(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	return path
}
