//go:build unix

package lifecycle

import (
	"syscall"
	"testing"
	"time"
)

func TestSignals(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		exited := make(chan struct{})
		ctx, stop := Signals(t.Context(), func() { close(exited) })
		send := func() {
			if err := syscall.Kill(syscall.Getpid(), s); err != nil {
				t.Fatal(err)
			}
		}
		wait := func(c <-chan struct{}, what string) {
			select {
			case <-c:
			case <-time.After(10 * time.Second):
				t.Fatalf("%v: %s", s, what)
			}
		}
		send()
		wait(ctx.Done(), "the context did not end")
		send() // an immediate duplicate, which must be ignored
		again := time.NewTicker(repeatWindow / 4)
		deadline := time.After(10 * time.Second)
		began := time.Now()
		for exiting := false; !exiting; {
			select {
			case <-exited:
				exiting = true
			case <-again.C:
				send()
			case <-deadline:
				t.Fatalf("%v: the second signal did not cause an exit", s)
			}
		}

		again.Stop()
		if took := time.Since(began); took < repeatWindow/2 {
			t.Errorf("%v: a duplicate of the first signal caused an exit after %v", s, took)
		}

		stop()
	}
}
