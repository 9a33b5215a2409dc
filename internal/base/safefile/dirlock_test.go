package safefile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const holdEnv = "DIRLOCK_TEST_HOLD"

// TestMain also runs the child process that holds a lock until it is killed.
func TestMain(m *testing.M) {
	if dir := os.Getenv(holdEnv); dir != "" {
		if err := holdUntilEndOfInput(dir); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}

		return
	}

	os.Exit(m.Run())
}

// holdUntilEndOfInput holds the lock until the standard input is closed. It cannot block in an empty select, because
// the runtime ends a program without cgo when all of its goroutines are blocked.
func holdUntilEndOfInput(dir string) error {
	lock, err := LockDir(dir, "lock")
	if err != nil {
		return err
	}

	fmt.Println("held")
	_, err = io.Copy(io.Discard, os.Stdin)
	return errors.Join(err, lock.Release())
}

func TestOneHolder(t *testing.T) {
	dir := t.TempDir()
	first, err := LockDir(dir, "lock")
	require.NoError(t, err)

	_, err = LockDir(dir, "lock")
	require.ErrorIs(t, err, ErrLocked)
	require.ErrorContains(t, err, dir)
	require.ErrorContains(t, err, fmt.Sprint(os.Getpid()), "the message says who holds it")

	require.NoError(t, first.Release())
	second, err := LockDir(dir, "lock")
	require.NoError(t, err)
	require.NoError(t, second.Release())
}

func TestKilledHolderLeavesNoLock(t *testing.T) {
	dir := t.TempDir()
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), holdEnv+"="+dir)
	_, err := child.StdinPipe() // stays open until the child has exited
	require.NoError(t, err)
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	buf := make([]byte, 4)
	_, err = out.Read(buf)
	require.NoError(t, err)
	require.Equal(t, "held", string(buf))

	_, err = LockDir(dir, "lock")
	require.ErrorIs(t, err, ErrLocked, "another process holds it")

	require.NoError(t, child.Process.Kill())
	_ = child.Wait()
	lock, err := LockDir(dir, "lock")
	require.NoError(t, err)
	require.NoError(t, lock.Release())
}

func TestMissingDirectory(t *testing.T) {
	_, err := LockDir(t.TempDir()+"/missing", "lock")
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestALinkIsNotFollowed(t *testing.T) {
	dir := t.TempDir()
	target := filepath.Join(t.TempDir(), "target")
	require.NoError(t, os.Symlink(target, filepath.Join(dir, "lock")))

	_, err := LockDir(dir, "lock")
	require.ErrorIs(t, err, ErrNotRegular)
	require.NoFileExists(t, target)
}
