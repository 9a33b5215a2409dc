package datadir

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

func TestFind(t *testing.T) {
	dir := t.TempDir()
	if f, err := FindDevFile(dir); f != nil || err != nil {
		t.Errorf("nothing there: %v, %v", f, err)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	want := DevFile{
		PID:      1,
		Server:   "http://127.0.0.1:8080",
		Ops:      "http://" + l.Addr().String(),
		Kafka:    "127.0.0.1:9092",
		Prefix:   "cqrsflow",
		Postgres: "postgres://x/y",
		Token:    "t",
		Started:  time.Unix(1, 0).UTC(),
	}
	if err := WriteDevFile(dir, want); err != nil {
		t.Fatal(err)
	}

	if info, err := os.Stat(filepath.Join(dir, DevFileName)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v, want 0600", info.Mode(), err)
	}

	got, err := FindDevFile(dir)
	if err != nil {
		t.Fatal(err)
	}

	if d := cmp.Diff(&want, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}

	if s := got.Settings(); s["server"] != want.Server || s["token"] != "t" {
		t.Errorf("settings %v", s)
	}

	lock, err := safefile.LockDir(dir, DevLockName)
	if err != nil {
		t.Fatal(err)
	}

	if f, err := FindDevFile(dir); f == nil || err != nil {
		t.Errorf("while it runs: %v, %v", f, err)
	}

	_ = lock.Release()
	if f, err := FindDevFile(dir); f != nil || err != nil {
		t.Errorf("left by a dev whose port another one uses now: %v, %v", f, err)
	}

	_ = os.Remove(filepath.Join(dir, DevLockName))
	_ = l.Close()
	if f, err := FindDevFile(dir); f != nil || err != nil {
		t.Errorf("left by a dev that is gone: %v, %v", f, err)
	}

	for range 2 {
		if err := RemoveDevFile(dir); err != nil {
			t.Error(err)
		}
	}

	if entries, _ := os.ReadDir(dir); len(entries) != 0 {
		t.Errorf("left in the directory: %v", entries)
	}

	if err := os.WriteFile(filepath.Join(dir, DevFileName), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}

	if _, err := FindDevFile(dir); err == nil {
		t.Error("half a file was taken")
	}
}

func TestFileOfSomebodyElse(t *testing.T) {
	dir := t.TempDir()
	theirs := `{"pid": 3, "my": "settings"}`
	if err := os.WriteFile(filepath.Join(dir, DevFileName), []byte(theirs), 0o600); err != nil {
		t.Fatal(err)
	}
	if WriteDevFile(dir, DevFile{PID: 1, Started: time.Now()}) == nil || RemoveDevFile(dir) == nil {
		t.Error("no error")
	}

	if got, err := os.ReadFile(filepath.Join(dir, DevFileName)); string(got) != theirs {
		t.Errorf("the file has %q, %v", got, err)
	}
}
