// Package progress shows the progress of long operations as bars on a terminal. Elsewhere it shows nothing. Logs must
// be written to the Display, so that they appear above the bars.
package progress

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/cwriter"
	"github.com/vbauerster/mpb/v8/decor"
)

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && cwriter.IsTerminal(int(f.Fd()))
}

// Display shows bars on a writer, and text that is written to the Display above them. It is safe for concurrent use.
type Display struct {
	out   io.Writer
	shown bool

	mu struct {
		sync.Mutex
		// bars is the container, nil while there are no bars; active is the number of bars that have not ended.
		bars   *mpb.Progress
		active int
	}
}

// New returns a display on w, normally os.Stderr. It shows bars only if w is a terminal.
func New(w io.Writer) *Display { return newDisplay(w, IsTerminal(w)) }

func newDisplay(w io.Writer, shown bool) *Display { return &Display{out: w, shown: shown} }

// Write writes above the bars.
func (d *Display) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.bars != nil {
		if n, err := d.mu.bars.Write(p); err == nil {
			return n, nil
		}
	}

	return d.out.Write(p)
}

// Bar adds a bar; total can be 0 if it is not known yet. The caller must end the bar with Done or Abandon.
func (d *Display) Bar(name string, total int64) *Bar {
	b := &Bar{display: d}
	if !d.shown {
		return b
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.bars == nil {
		d.mu.bars = mpb.New(mpb.WithOutput(d.out), mpb.WithAutoRefresh(), mpb.WithRefreshRate(150*time.Millisecond))
	}

	d.mu.active++
	start := time.Now()
	b.bar = d.mu.bars.New(0, mpb.BarStyle().Lbound("[").Filler("█").Tip("█").Padding("░").Rbound("]"),
		mpb.PrependDecorators(decor.Name(name+" ", decor.WCSyncSpaceR), decor.Any(counter, decor.WCSyncSpace)),
		mpb.AppendDecorators(decor.Any(func(s decor.Statistics) string { return rest(s, time.Since(start)) })))
	b.bar.SetTotal(total, false)
	return b
}

// ended closes the container after its last bar, so that further output goes directly to the writer.
func (d *Display) ended() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.active--
	if d.mu.active == 0 {
		d.mu.bars.Wait()
		d.mu.bars = nil
	}
}

// Bar is a progress bar. Its methods do nothing if the display does not show bars.
type Bar struct {
	display *Display
	bar     *mpb.Bar
	once    sync.Once
}

// Add increases the progress by n.
func (b *Bar) Add(n int) {
	if b.bar != nil {
		b.bar.IncrBy(n)
	}
}

// Set sets the progress and the total.
func (b *Bar) Set(done, total int64) {
	if b.bar != nil {
		b.bar.SetTotal(total, false)
		b.bar.SetCurrent(done)
	}
}

// Done completes the bar.
func (b *Bar) Done() {
	if b.bar == nil {
		return
	}

	b.once.Do(func() {
		b.bar.SetTotal(-1, true)
		b.display.ended()
	})
}

// Abandon ends the bar at its current progress. After Done it does nothing, so it can be deferred.
func (b *Bar) Abandon() {
	if b.bar == nil {
		return
	}

	b.once.Do(func() {
		b.bar.Abort(false)
		b.display.ended()
	})
}

func counter(s decor.Statistics) string {
	if s.Total <= 0 {
		return Count(s.Current)
	}

	return Count(s.Current) + " / " + Count(s.Total)
}

// rest returns the text after the bar, such as " 43 %  12,345/s  8s left".
func rest(s decor.Statistics, took time.Duration) string {
	rate := float64(s.Current) / max(took.Seconds(), 1e-3)
	out := fmt.Sprintf("  %s/s", Count(int64(rate)))
	if s.Total > 0 {
		out = fmt.Sprintf(" %3d %%%s", s.Current*100/s.Total, out)
	}

	switch {
	case s.Completed || s.Aborted:
		out += fmt.Sprintf("  in %v", took.Round(100*time.Millisecond))
	case s.Total > 0 && rate > 0:
		left := time.Duration(float64(s.Total-s.Current) / rate * float64(time.Second))
		out += fmt.Sprintf("  %v left", left.Round(time.Second))
	}

	return out
}

// Count formats a number with commas between thousands.
func Count(n int64) string {
	s, sign := strconv.FormatInt(n, 10), 0
	if n < 0 {
		sign = 1
	}

	for i := len(s) - 3; i > sign; i -= 3 {
		s = s[:i] + "," + s[i:]
	}

	return s
}
