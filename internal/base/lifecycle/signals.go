package lifecycle

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// repeatWindow is the time within which a repeated signal counts as the same one.
const repeatWindow = 300 * time.Millisecond

// Signals returns a context that ends at the first SIGINT, SIGTERM or SIGHUP, with the signal as its cause. A second
// signal calls the exit function, for users who do not want to wait. Some supervisors signal both a process and its
// process group, so signals shortly after the first are ignored. Call the returned stop function to restore the default
// behavior.
func Signals(parent context.Context, exit func()) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // sent when the terminal closes; ignored under nohup
		signal.Notify(signals, syscall.SIGHUP)
	}

	quit := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		var firstSignalAt time.Time
		for {
			select {
			case s := <-signals:
				switch {
				case firstSignalAt.IsZero():
					firstSignalAt = time.Now()
					cancel(fmt.Errorf("signal: %v", s))
				case time.Since(firstSignalAt) > repeatWindow:
					exit()
					return
				}
			case <-quit:
				return
			}
		}
	})
	return ctx, func() {
		signal.Stop(signals)
		close(quit)
		watching.Wait()
		cancel(nil)
	}
}
